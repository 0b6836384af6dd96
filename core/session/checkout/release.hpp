#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

// Releases the server connections that a session no longer needs or should leave.

/// Returns true if `link` can be replaced without the client noticing.
bool is_exchangeable(const session_state& session, const server_link& link);
/// Returns true if the server is shutting down or being detached and holds no state of the session,
/// so that it need not wait for this client. The connection to a primary that shuts down is kept,
/// because no other server can replace it.
bool must_close_connection(const session_state& session, const server_link& link);
/// Returns true if the session should close a connection to a server that is shutting down or being
/// detached.
bool has_connection_to_close(const session_state& session);
/// Releases the connections of an idle session to other sessions.
void release_idle_connections(session_state& session);
/// The same for a client that has left, once internal queries such as a standby's ROLLBACK have
/// been answered. That spares its connections the reset.
runtime::task<> release_after_internal_replies(session_state& session);
/// Resets each connection and returns it to the pool, or else closes it. Runs at the session's end.
runtime::task<> reset_and_release_connections(session_state& session);

}  // namespace pgtorii::core
