#include "ha/watchdog/outvoted_leader.hpp"

#include "ha/consensus/agreed_record.hpp"
#include "ha/watchdog/peer_reports.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace pgtorii::ha {

std::optional<log_text> outvoted_leader::step(const cluster_evidence& observed,
                                              const consensus& self, bool may_fail_over,
                                              clock::time_point now)
{
    const auto* const primary = observed.find(self.newest().memory.primary);
    if (self.leader() != self.self() || !primary || primary->is_lost ||
        !majority_cannot_reach(*primary, self, {}, now)) {
        dispute_ = {};
        return std::nullopt;
    }
    if (dispute_.primary != primary->id())
        dispute_ = {.primary = primary->id(), .since = now, .unblocked_at = now};
    if (now < dispute_.since + grace_period_ ||
        !majority_cannot_reach(*primary, self, dispute_.since, now))
        return std::nullopt;

    const auto record = record_of(self.newest());
    const bool is_blocked = std::ranges::any_of(record.events, [&record](const auto& each) {
        return each.number == record.plan.event && each.outcome == failover_record::blocked;
    });
    if (!is_blocked) dispute_.unblocked_at = now;
    dispute_.has_given_up |= now >= dispute_.unblocked_at + grace_period_;
    const bool has_standby = std::ranges::any_of(observed.servers, [&self, now](const auto& each) {
        return each.is_standby() && !each.is_lost && !majority_cannot_reach(each, self, {}, now);
    });
    const bool replaces = may_fail_over && !record.is_paused && !dispute_.has_given_up &&
                          (has_standby || record.plan.is_active());
    if (std::exchange(dispute_.replaces, replaces) == replaces) return std::nullopt;
    return log_text{
        config::message_level::warning,
        fmt::format("most watchdog nodes cannot reach the primary (node {}), but the leader can",
                    primary->id()),
        replaces ? "The primary is treated as failed."
                 : "It stays the primary, because no automatic failover is possible. Clients of "
                   "those nodes cannot write.",
        replaces ? "" : "Repair the network, or switch over with pcp_promote_node."};
}

void outvoted_leader::apply(cluster_evidence& observed, const server_set& unreachable_servers) const
{
    if (!dispute_.replaces.value_or(false)) return;
    for (auto& each : observed.servers) {
        if (unreachable_servers[static_cast<std::size_t>(each.id())])
            each.config.failover_priority = 0;
        if (each.id() != dispute_.primary) continue;
        each.is_lost = each.has_failed = true;
        each.cause = "Most watchdog nodes cannot reach it.";
    }
}

}  // namespace pgtorii::ha
