#include "ha/watchdog/server_votes.hpp"

#include <algorithm>

namespace pgtorii::ha {
namespace {

/// Returns the number of consecutive failed checks; 0 if the server responds or the report is
/// stale.
std::uint32_t failures_of(int node, const std::vector<server_report>& reports,
                          clock::duration since_report, clock::duration age_max)
{
    for (const auto& each : reports) {
        if (each.node != node || each.found != server_report::reachability::unreachable) continue;
        if (each.age + since_report <= age_max) return std::max(each.failure_count, 1U);
    }
    return 0;
}

}  // namespace

down_vote_result count_down_votes(int node, const consensus& leader, const down_rules& rules,
                                  clock::time_point now)
{
    down_vote_result counted;
    const bool is_one_enough =
        !rules.failover_when_quorum_exists || !rules.failover_require_consensus;
    const auto add = [&](std::uint32_t failures) {
        if (failures == 0) return;
        counted.votes += rules.allow_multiple_failover_requests_from_node ? failures : 1;
    };
    add(failures_of(node, leader.reports(), now - leader.reported_at(), rules.age_max));
    const bool counts_peer_votes =
        rules.failover_require_consensus || !rules.failover_when_quorum_exists;
    std::size_t checker_count = 1;
    std::size_t live_checker_count = 1;
    for (const auto& each : leader.peers()) {
        if (each.is_witness) continue;
        ++checker_count;
        if (!leader.is_alive(each, now)) continue;
        ++live_checker_count;
        if (counts_peer_votes)
            add(failures_of(node, each.reports, now - each.reported_at, rules.age_max));
    }
    // Witnesses check no servers. With two nodes and a witness, one surviving node must be enough.
    counted.needed = is_one_enough ? 1 : std::min(checker_count / 2 + 1, live_checker_count);
    counted.votes = std::min(counted.votes, counted.needed);
    counted.is_down = counted.votes == counted.needed;
    return counted;
}

}  // namespace pgtorii::ha
