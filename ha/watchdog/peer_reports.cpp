#include "ha/watchdog/peer_reports.hpp"

#include <algorithm>
#include <chrono>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;

/// A down server is probed at this interval, regardless of health_check_period.
constexpr clock::duration down_probe_period = 1s;
/// The maximum age of a current report. Peers report with each heartbeat.
constexpr clock::duration report_delay = 2s;

/// Returns the longest time from the start of one probe of a hung server to the end of the next.
clock::duration report_age_max(const node_config& node)
{
    // Use the timeout of the whole check: a server that hangs may still accept the TCP connection.
    const auto limit = node.check_timeout > 0ms ? node.check_timeout : 10s;
    return 2 * limit + std::max<clock::duration>(down_probe_period, node.health_period) + 1s;
}

}  // namespace

std::vector<server_report> reports_of(const cluster_evidence& observed, clock::time_point now)
{
    std::vector<server_report> reports;
    for (const auto& each : observed.servers) {
        if (!each.config.is_configured || reports.size() == agreed_state::server_count_max)
            continue;
        const bool is_unreachable = each.is_lost && !each.is_detached;
        // While a health check is being retried, the report is as old as the last answer.
        const bool is_retried = each.is_absent && !is_unreachable;
        const auto age = std::chrono::ceil<std::chrono::milliseconds>(
            now - (is_retried ? each.progress.answered_at : each.probed_at));
        reports.push_back({.node = each.config.id,
                           .found = is_unreachable ? server_report::reachability::unreachable
                                                   : server_report::reachability::answers,
                           .failure_count = is_unreachable ? 1U : 0U,
                           .age = std::max(age, 0ms)});
    }
    return reports;
}

server_set unreachable_standbys(const cluster_evidence& observed, const consensus& leader,
                                down_rules rules, clock::time_point now)
{
    server_set unreachable_servers;
    for (const auto& each : observed.servers) {
        const int id = each.config.id;
        const bool is_primary = id == observed.primary || id == leader.newest().memory.primary;
        if (!each.config.is_configured || each.is_detached || is_primary) continue;
        rules.age_max = report_age_max(each.config);
        if (count_down_votes(id, leader, rules, now).is_down)
            unreachable_servers.set(static_cast<std::size_t>(id));
    }
    return unreachable_servers;
}

cluster_evidence apply_peer_votes(cluster_evidence observed, const consensus& leader,
                                  down_rules rules, clock::time_point now)
{
    for (auto& each : observed.servers) {
        if (!each.is_lost || each.is_detached) continue;
        rules.age_max = report_age_max(each.config);
        if (count_down_votes(each.config.id, leader, rules, now).is_down) continue;
        each.is_lost = each.has_failed = false;
    }
    return observed;
}

bool majority_cannot_reach(const server_evidence& server, const consensus& leader,
                           clock::time_point since, clock::time_point now)
{
    const down_rules majority{.age_max = now - since};
    return count_down_votes(server.id(), leader, majority, now).is_down;
}

bool only_peers_reach_primary(const cluster_evidence& observed, int primary, const consensus& self,
                              clock::time_point now)
{
    const auto id = static_cast<std::size_t>(primary);
    if (primary < 0 || id >= observed.servers.size()) return false;
    const auto& server = observed.servers[id];
    if (!server.is_lost || server.is_detached) return false;
    // A single successor is enough, because this node votes for it. But if the majority cannot
    // reach the primary, a failover is due instead.
    return self.has_successor_that_reaches(primary, clock::time_point::min(), now) &&
           (quorum_reaches(primary, self, now) || !majority_cannot_reach(server, self, {}, now));
}

bool quorum_reaches(int server, const consensus& leader, clock::time_point now)
{
    const auto count = std::ranges::count_if(leader.peers(), [&](const peer_status& peer) {
        const auto found = std::ranges::find(peer.reports, server, &server_report::node);
        const bool reaches = found != peer.reports.end() &&
                             found->found == server_report::reachability::answers &&
                             peer.reported_at >= now - report_delay;
        return leader.is_alive(peer, now) && (reaches || peer.is_witness);
    });
    return static_cast<std::size_t>(count) >= leader.votes_needed();
}

}  // namespace pgtorii::ha
