#pragma once

#include "core/base/clock.hpp"
#include "ha/consensus/consensus.hpp"

#include <cstddef>

namespace pgtorii::ha {

/// The conditions for the leader to declare a server down. The names are Pgpool-II's parameters.
struct down_rules {
    bool failover_when_quorum_exists = true;  ///< If off, one node's report is enough.
    bool failover_require_consensus = true;   ///< If off, only the leader's report counts.
    bool allow_multiple_failover_requests_from_node = false;
    /// Older reports are ignored. This is the longest time from one health check to the end of the
    /// next.
    clock::duration age_max{};
};

struct down_vote_result {
    bool is_down = false;
    std::size_t votes = 0;
    std::size_t needed = 0;
};

/// Counts the votes on a server. It is down if a majority of the nodes, not counting witnesses,
/// cannot reach it; if fewer nodes are alive, all of them must agree. A server that rejects
/// connections is alive. If only a minority cannot reach a server, those nodes merely stop using
/// it.
down_vote_result count_down_votes(int node, const consensus& leader, const down_rules& rules,
                                  clock::time_point now);

}  // namespace pgtorii::ha
