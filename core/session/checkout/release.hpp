#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// Links that a session is done with, or that it had better leave.

/// Whether this link may be exchanged for another without the client's noticing.
bool is_exchangeable(inspect_parts session, const server_link& link);
/// Its standby ends, or an administrator takes it out, and nothing of the session is there: a
/// server that waits for its clients need not wait for this one. The primary has no other to go to.
bool must_leave(inspect_parts session, const server_link& link);
/// One of the session's links is such.
bool has_link_to_leave(inspect_parts session);
/// The session has nothing to do: its links go to whoever has.
void release_links(connection_parts session);
/// The end of the session: each link is reset and parked, or closed when that can't be.
runtime::task<> reset_and_release_links(connection_parts session);

}  // namespace pgtorii::core
