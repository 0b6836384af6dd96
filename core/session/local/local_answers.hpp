#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// Answers requests that need no server.

/// Answers SHOW POOL_*, PGPOOL SHOW ..., and other requests that need no server.
void answer_locally(local_parts session, const unit& what, const census* everybody = nullptr);
/// Returns true if the command reports on other sessions.
bool needs_census(session_home& home, const transaction& transaction, const unit_at_work& work,
                  const unit& what);
/// Answers a command after all workers have listed their sessions, or sends an error.
runtime::task<> answer_after_census(local_parts session, const unit& what);
/// Returns true if the command shows node status, and the control plane is unsure about a node.
bool shows_unsettled_nodes(cluster_context& cluster, const unit_at_work& work, const unit& what);
/// Waits briefly for the status to settle. Scripts stop a server and query its status at once; in
/// Pgpool-II the querying session has detected the failure itself.
runtime::task<> wait_for_node_status(client& client, lease& lease);

}  // namespace pgtorii::core
