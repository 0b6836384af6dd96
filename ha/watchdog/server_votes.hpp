#pragma once

#include "core/base/clock.hpp"
#include "ha/consensus/consensus.hpp"

#include <cstddef>

namespace pgtorii::ha {

/// What the leader needs before it takes a server for lost. The names are those of Pgpool-II.
struct down_rules {
    bool failover_when_quorum_exists = true;  ///< Off: one member is enough.
    bool failover_require_consensus = true;   ///< Off: the leader alone knows.
    bool allow_multiple_failover_requests_from_node = false;
    /// Older reports say nothing: the longest time from one health check to the end of the next.
    clock::duration age_max{};
};

struct down_verdict {
    bool is_down = false;
    std::size_t votes = 0;
    std::size_t needed = 0;
};

/// Whether the members together hold this server for lost: more than half of those that see servers
/// can't reach it. Witnesses see none; and where too few others are there, all of them must agree.
/// A server that refuses is alive; and one that only a minority can't reach is not used by those,
/// and else nothing happens.
down_verdict judge_server(int node, const consensus& leader, const down_rules& rules,
                          clock::time_point now);

}  // namespace pgtorii::ha
