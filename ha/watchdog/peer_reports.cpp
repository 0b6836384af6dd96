#include "ha/watchdog/peer_reports.hpp"

#include <algorithm>
#include <chrono>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;

/// A down server is probed at this interval, regardless of health_check_period.
constexpr clock::duration pause_of_lost = 1s;
/// The maximum age of a current report. Peers report with each heartbeat.
constexpr clock::duration report_delay = 2s;

/// Returns the longest time from the start of one probe of a hung server to the end of the next.
clock::duration report_age_max(const node_config& node)
{
    // A server that hangs may still accept the TCP connection.
    const auto limit = node.check_timeout > 0ms ? node.check_timeout : 10s;
    return 2 * limit + std::max<clock::duration>(pause_of_lost, node.health_period) + 1s;
}

}  // namespace

std::vector<server_report> reports_of(const cluster_evidence& seen, clock::time_point now)
{
    std::vector<server_report> reports;
    for (const auto& each : seen.servers) {
        if (!each.config.is_configured || reports.size() == agreed_state::server_count_max)
            continue;
        const bool is_missed = each.is_lost && !each.is_detached;
        const auto age = std::chrono::ceil<std::chrono::milliseconds>(now - each.looked_at);
        reports.push_back({.node = each.config.id,
                           .found = is_missed ? server_report::finding::unreachable
                                              : server_report::finding::answers,
                           .failure_count = is_missed ? 1U : 0U,
                           .age = std::max(age, 0ms)});
    }
    return reports;
}

server_set missed_standbys(const cluster_evidence& seen, const consensus& leader, down_rules rules,
                           clock::time_point now)
{
    server_set missed;
    for (const auto& each : seen.servers) {
        const int id = each.config.id;
        const bool is_primary = id == seen.primary || id == leader.newest().memory.primary;
        if (!each.config.is_configured || each.is_detached || is_primary) continue;
        rules.age_max = report_age_max(each.config);
        if (judge_server(id, leader, rules, now).is_down) missed.set(static_cast<std::size_t>(id));
    }
    return missed;
}

cluster_evidence judged_sight(cluster_evidence seen, const consensus& leader, down_rules rules,
                              clock::time_point now)
{
    for (auto& each : seen.servers) {
        if (!each.is_lost || each.is_detached) continue;
        rules.age_max = report_age_max(each.config);
        if (judge_server(each.config.id, leader, rules, now).is_down) continue;
        each.is_lost = each.has_failed = false;
    }
    return seen;
}

bool majority_misses(const server_evidence& server, const consensus& leader,
                     clock::time_point since, clock::time_point now)
{
    const down_rules majority{.age_max = now - since};
    return judge_server(server.id(), leader, majority, now).is_down;
}

bool misses_primary_alone(const cluster_evidence& seen, int primary, const consensus& self,
                          clock::time_point now)
{
    const auto id = static_cast<std::size_t>(primary);
    if (primary < 0 || id >= seen.servers.size()) return false;
    const auto& server = seen.servers[id];
    if (!server.is_lost || server.is_detached) return false;
    std::size_t reaching = 0;
    std::size_t voting = 0;  // peers that would vote for a node that reaches it
    for (const auto& peer : self.peers()) {
        if (!self.is_there(peer, now)) continue;
        const auto found = std::ranges::find(peer.reports, primary, &server_report::node);
        const bool reaches = found != peer.reports.end() &&
                             found->found == server_report::finding::answers &&
                             peer.reported_at >= now - report_delay;
        if (reaches) ++reaching;
        if (reaches || peer.is_witness) ++voting;
    }
    // Stepping down helps only if those peers can elect one of themselves.
    return reaching > 0 && voting >= self.votes_needed();
}

}  // namespace pgtorii::ha
