#pragma once

#include "core/session/parts/session_state.hpp"
#include "protocol/reply_ledger.hpp"
#include "protocol/server_messages.hpp"

#include <cstddef>
#include <optional>
#include <span>
#include <string_view>

namespace pgtorii::core {

// Applies the effects of completed statements to the session.

/// Applies the effects of one completed statement. The server has read `text` under the settings
/// `read_under`.
void apply_effects(session_state& session, server_connection& server,
                   const routing::statement_facts& facts, std::string_view text,
                   const settings_by_name_ptr& read_under, std::string_view tag);

/// Records what a statement has assigned by set_config().
void apply_assignments(session_state& session, std::span<const routing::assignment> assignments,
                       const settings_by_name_ptr& read_under);

/// Applies the `status` of the ReadyForQuery that ends a client's request. If a transaction has
/// ended, each part of the session learns of it before the client does. `is_main` is true if
/// `server` receives the session's writes. Returns false if the client must wait until the server
/// has been asked for catalog changes.
bool apply_transaction_status(session_state& session, server_connection& server, char status,
                              bool is_main);

/// Applies a server's error to the session. Returns true if the client receives it unchanged.
/// Otherwise the client receives the substitute in session_work::held, if there is one.
bool on_error(session_state& session, server_connection& server, std::span<const std::byte> body,
              const protocol::step& reply);

// Replaces errors that a single server would not have raised by SQLSTATE 40001.

/// Called after a recovery conflict. If the request fetched from a portal, the retry will open that
/// portal on the primary.
void remember_interrupted_fetch(const client& client, const session_record& record,
                                const session_work& work);

}  // namespace pgtorii::core
