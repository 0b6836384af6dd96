#pragma once

#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

/// Applies the `status` of the ReadyForQuery that ends a client's request. If a transaction has
/// ended, each part of the session learns of it before the client does. `is_main` is true if `link`
/// receives the session's writes. Returns false if the client must wait until the server has been
/// asked for catalog changes.
bool apply_transaction_status(session_state& session, server_link& link, char status, bool is_main);

}  // namespace pgtorii::core
