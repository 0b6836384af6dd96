#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// Units that ask nothing of a server.

/// SHOW POOL_*, PGPOOL SHOW ..., and units that ask nothing of a server.
void answer_locally(local_parts session, const unit& what, const census* everybody = nullptr);
/// Whether the answer to a command of ours tells of other sessions.
bool needs_census(session_home& home, const transaction& transaction, const unit_at_work& work,
                  const unit& what);
/// Answers a command after all workers have told of their sessions, or tells why not.
runtime::task<> answer_after_census(local_parts session, const unit& what);
/// It shows how servers stand, and the control plane isn't sure of one.
bool shows_unsettled_nodes(cluster_context& cluster, const unit_at_work& work, const unit& what);
/// Scripts stop a server and ask at once what has become of it. At Pgpool-II a session that asks
/// has found it gone itself.
runtime::task<> wait_for_node_status(client& client, lease& lease);

}  // namespace pgtorii::core
