#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

// Queries the server, after a transaction with unknown effects, whether the catalog has changed and
// how names resolve. The check precedes ReadyForQuery, so that whatever the client does or triggers
// next is analyzed with the new catalog.

/// Runs the check, ends the transaction's writes, and sends ReadyForQuery. `link` is null if lost.
runtime::task<> check_catalog(session_state& session, server_link* link);

}  // namespace pgtorii::core
