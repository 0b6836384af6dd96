#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// Releases the server connections that a session no longer needs or should leave.

/// Returns true if `link` can be replaced without the client noticing.
bool is_exchangeable(inspect_parts session, const server_link& link);
/// Returns true if the server is shutting down or being detached and holds no state of the session,
/// so that it need not wait for this client. The connection to a primary that shuts down is kept,
/// because no other server can replace it.
bool must_leave(inspect_parts session, const server_link& link);
/// Returns true if the session should close a connection to a server that is shutting down or being
/// detached.
bool has_link_to_leave(inspect_parts session);
/// Releases the connections of an idle session to other sessions.
void release_links(connection_parts session);
/// Resets each connection and returns it to the pool, or else closes it. Runs at the session's end.
runtime::task<> reset_and_release_links(connection_parts session);

}  // namespace pgtorii::core
