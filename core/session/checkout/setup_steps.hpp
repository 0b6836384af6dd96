#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

#include <cstdint>

// Decides what a server connection lacks for the current request, and provides it. All answers come
// from one list of steps.

namespace pgtorii::core {

/// Returns the connection to `node` if the request can be sent at once, as almost every one can, or
/// null. `resets_inline` is the result of may_reset_inline().
server_link* ready_connection(session_state& session, int node, bool resets_inline = false);

/// Returns true if the analyzed request may follow others on `link` without awaiting their replies.
bool is_ready_for_pipelining(session_state& session, server_link& link);

/// Runs the steps that must precede BEGIN on an idle connection. Returns false if one fails.
runtime::task<bool> replay_session_state(session_state& session, server_link& link);

/// `not_shareable`: the server works, but it cannot join the session's transaction.
enum class connection_readiness : std::uint8_t { ready, not_shareable, lost };

/// Waits for outstanding replies on `link`, and then runs the steps that are due.
runtime::task<connection_readiness> replay_state(session_state& session, server_link& link);

}  // namespace pgtorii::core
