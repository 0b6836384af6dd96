#include "ha/failover/failover_candidate.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>

namespace pgtorii::ha {
namespace {

/// One that has not followed the lost primary lacks all that was written since the one before it.
bool can_follow(const server_evidence& server, std::uint32_t timeline)
{
    return server.timeline >= timeline && server.config.is_configured && server.is_usable &&
           server.answers && server.in_recovery;
}

/// The one with the most WAL of those that answer has every commit that a client was told of.
bool has_all_commits(const cluster_evidence& seen, int lost_primary)
{
    if (seen.confirmation_count == 0) return true;
    // Without backend_application_name it isn't known which of them do.
    const bool are_known = std::ranges::any_of(seen.servers, &server_evidence::confirms_commits);
    int confirming = 0;
    int reachable = 0;
    for (const auto& each : seen.servers) {
        const bool may_confirm = are_known ? each.confirms_commits : each.config.is_configured;
        if (!may_confirm || each.config.id == lost_primary) continue;
        ++confirming;
        if (each.answers && each.in_recovery) ++reachable;
    }
    return reachable > confirming - seen.confirmation_count && reachable > 0;
}

}  // namespace

candidate choose_candidate(const cluster_evidence& seen, int lost_primary, bool by_id)
{
    const auto newness = [](const server_evidence& each) {
        return std::tuple(each.timeline, each.received_lsn);
    };
    const server_evidence* best = nullptr;
    const server_evidence* newest = nullptr;
    for (const auto& each : seen.servers) {
        if (each.config.id == lost_primary || !can_follow(each, seen.timeline)) continue;
        if (!newest || newness(each) > newness(*newest)) newest = &each;
        if (each.config.disallow_failover) continue;
        if (!best || (!by_id && newness(each) > newness(*best))) best = &each;
    }
    if (!best)
        return {.node = -1, .reservation = "No standby answers that has followed the old one."};
    if (!has_all_commits(seen, lost_primary)) {
        return {.node = -1,
                .reservation = "Those that answer may lack commits that clients were told of: "
                               "synchronous replication had sent them elsewhere."};
    }
    candidate found{.node = best->config.id, .reservation = {}};
    if (newness(*best) < newness(*newest)) {
        found.reservation =
            fmt::format("Node {} has newer data: what only it has is lost.", newest->config.id);
    }
    return found;
}

}  // namespace pgtorii::ha
