#pragma once

#include "core/base/clock.hpp"
#include "ha/consensus/consensus.hpp"
#include "ha/consensus/watchdog_message.hpp"
#include "ha/view/evidence.hpp"
#include "ha/watchdog/server_votes.hpp"

#include <vector>

namespace pgtorii::ha {

/// Builds this node's server reports for the leader. `now` uses the same clock as `observed`.
std::vector<server_report> reports_of(const cluster_evidence& observed, clock::time_point now);

/// Returns the standbys that are down by vote. No node uses them, even if the leader reaches them.
/// `now` uses the clock of the consensus.
server_set unreachable_standbys(const cluster_evidence& observed, const consensus& leader,
                                down_rules rules, clock::time_point now);

/// Combines the leader's probe results with the peers' votes. A server that the leader cannot reach
/// counts as down only when enough peers confirm that.
cluster_evidence apply_peer_votes(cluster_evidence observed, const consensus& leader,
                                  down_rules rules, clock::time_point now);

/// Returns true if this leader cannot reach the primary, a node that can take over reaches it, and
/// the majority does not report it down.
bool only_peers_reach_primary(const cluster_evidence& observed, int primary, const consensus& self,
                              clock::time_point now);

/// Returns true if the witnesses and the peers that reach the server are a quorum by themselves.
bool quorum_reaches(int server, const consensus& leader, clock::time_point now);

/// Returns true if more than half of the nodes have failed to reach the server, in probes that
/// began after `since`.
bool majority_cannot_reach(const server_evidence& server, const consensus& leader,
                           clock::time_point since, clock::time_point now);

}  // namespace pgtorii::ha
