#pragma once

#include "core/base/clock.hpp"
#include "ha/consensus/consensus.hpp"
#include "ha/consensus/member_message.hpp"
#include "ha/view/evidence.hpp"
#include "ha/watchdog/server_votes.hpp"

#include <vector>

namespace pgtorii::ha {

/// What this member tells the others of its servers. `now` is of the clock of `seen`.
std::vector<server_report> reports_of(const cluster_evidence& seen, clock::time_point now);

/// Standbys that so many members can't reach that nobody is to use them, whatever the leader sees.
/// `now` is of the clock of the consensus.
server_set missed_standbys(const cluster_evidence& seen, const consensus& leader, down_rules rules,
                           clock::time_point now);

/// The servers as the members see them together: one that this member can't reach is lost only when
/// enough others say so, too. Until then the leader does nothing about it.
cluster_evidence judged_sight(cluster_evidence seen, const consensus& leader, down_rules rules,
                              clock::time_point now);

/// Whether others reach the primary, and this member does not: then it should not lead.
bool misses_primary_alone(const cluster_evidence& seen, int primary, const consensus& self,
                          clock::time_point now);

/// Returns true if more than half of the nodes have failed to reach the server, in probes that
/// began after `since`.
bool majority_misses(const server_evidence& server, const consensus& leader,
                     clock::time_point since, clock::time_point now);

}  // namespace pgtorii::ha
