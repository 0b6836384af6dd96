#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

// Units that ask nothing of a server.

/// SHOW POOL_*, PGPOOL SHOW ..., and units that ask nothing of a server.
void answer_locally(session_state& session, const unit& what, const census* everybody = nullptr);
/// Whether the answer to a command of ours tells of other sessions.
bool needs_census(const session_state& session, const unit& what);
/// Answers a command after all workers have told of their sessions, or tells why not.
runtime::task<> answer_after_census(session_state& session, const unit& what);
/// It shows how servers stand, and the control plane isn't sure of one.
bool shows_unsettled_nodes(const session_state& session, const unit& what);
/// Scripts stop a server and ask at once what has become of it. At Pgpool-II a session that asks
/// has found it gone itself.
runtime::task<> wait_for_node_status(session_state& session);

}  // namespace pgtorii::core
