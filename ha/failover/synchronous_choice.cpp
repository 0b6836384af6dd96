#include "ha/failover/synchronous_choice.hpp"

#include "ha/record/replication.hpp"
#include "ha/record/standby_names.hpp"

#include <algorithm>
#include <fmt/format.h>

namespace pgtorii::ha {
namespace {

/// A listed standby may show no progress for this long. This covers the time between two probes and
/// between two attempts to connect (wal_retrieve_retry_interval).
constexpr std::chrono::seconds standby_stall_timeout{8};

}  // namespace

std::string why_not_listed(const cluster_record& record, const cluster_evidence& observed,
                           const server_evidence& standby)
{
    const int id = standby.id();
    const auto name = normalized_name(standby.config.application_name);
    const auto namesake_count = std::ranges::count_if(observed.servers, [&](const auto& each) {
        return normalized_name(each.config.application_name) == name;
    });
    if (name.empty() || name == "*" || namesake_count > 1)
        return fmt::format("Node {0} needs a unique backend_application_name{0}.", id);
    if (record.node(id).state == node_state::detached)
        return fmt::format("Node {} is detached.", id);
    if (standby.is_lost) return fmt::format("Node {} is down.", id);
    if (const auto used = standby_name_of(record, standby); used != name)
        return fmt::format(
            "Node {} streams as \"{}\"; set application_name={} in its primary_conninfo.", id, used,
            name);
    if (standby.facts.has_apply_delay)
        return fmt::format("Node {} has recovery_min_apply_delay.", id);
    return {};
}

bool synchronous_choice::is_connected(const server_evidence& standby) const
{
    return std::ranges::any_of(primary()->facts.receivers, [&](const replication_row& row) {
        return row.state == "streaming" && normalized_name(row.application_name) ==
                                               normalized_name(standby.config.application_name);
    });
}

/// Whether the standby streams from the primary. Both ends of a broken connection report
/// "streaming" until wal_sender_timeout, so progress is checked too.
bool synchronous_choice::is_healthy(const server_evidence& standby)
{
    auto& own =
        state_.try_emplace(standby.id(), standby_progress{.healthy_at = when_.now}).first->second;
    const auto answered_at = standby.progress.answered_at;
    if (std::exchange(own.answered_at, answered_at) != answered_at) {
        own.keeps_up =
            standby.progress.has_received || standby.facts.received_lsn >= own.primary_lsn;
        own.primary_lsn = primary()->facts.lsn;
    }
    const bool streams = own.keeps_up && is_current_standby(record_, standby) &&
                         streams_from(record_, observed_, standby, *primary());
    // A standby that has run out of connection slots still confirms commits.
    if (is_connected(standby) && (streams || standby.is_refusing))
        own.healthy_at = std::max(own.healthy_at, standby.probed_at);
    return streams && is_connected(standby);
}

synchronous_choice::standby_list synchronous_choice::for_primary()
{
    standby_list chosen;
    for (const auto& each : observed_.servers) {
        if (!each.config.is_configured || &each == primary()) continue;
        const auto& node = record_.node(each.id());
        const bool may_join = is_healthy(each) && node.state == node_state::serving;
        if (each.is_absent && is_connected(each)) is_fresh(*primary(), each.progress.failing_since);
        const bool is_gone = each.is_writable() || (each.is_absent && !is_connected(each));
        const bool may_stay = node.sync == sync_role::member && !is_gone;
        const bool is_stalled =
            primary()->progress.answered_at > state_[each.id()].healthy_at + standby_stall_timeout;
        if ((may_join || may_stay) && !is_stalled &&
            why_not_listed(record_, observed_, each).empty())
            chosen.push_back(&each);
    }
    return chosen;
}

synchronous_choice::standby_list
synchronous_choice::for_candidate(const server_evidence& next) const
{
    standby_list chosen;
    for (const auto& each : observed_.servers) {
        const bool is_waiting = is_current_standby(record_, each) && !each.facts.seal.empty() &&
                                each.facts.received_lsn <= next.facts.received_lsn;
        const bool was_moved =
            std::ranges::count(record_.moved, each.id(), &moved_standby::node) > 0;
        const bool follows =
            is_waiting || was_moved || sender_of(record_, observed_, each) == &next;
        if (&each != &next && follows && why_not_listed(record_, observed_, each).empty())
            chosen.push_back(&each);
    }
    return chosen;
}

std::string synchronous_choice::explain() const
{
    std::string text;
    for (const auto& each : observed_.servers) {
        if (!each.config.is_configured || &each == primary()) continue;
        auto reason = why_not_listed(record_, observed_, each);
        if (reason.empty() && record_.node(each.id()).state == node_state::down)
            reason = fmt::format("Node {} waits for pcp_attach_node.", each.id());
        if (reason.empty() && is_connected(each))
            reason = fmt::format(
                "Node {} is connected to it, but has reported no progress to pgtorii.", each.id());
        if (reason.empty()) reason = fmt::format("Node {} does not stream from it.", each.id());
        text += " " + reason;
    }
    return text;
}

}  // namespace pgtorii::ha
