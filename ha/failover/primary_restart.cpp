// The restart of a crashed primary that no standby can replace.

#include "ha/failover/plan_runner.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::ha {
namespace {

/// After this time, a primary that is not back counts as failed again.
constexpr std::chrono::seconds primary_restart_timeout{60};

/// Returns true if the failover has reached a step that may have fenced the primary, or replaced
/// it.
bool has_left_choosing(const failover_record& event)
{
    return std::ranges::any_of(event.phases, [](const failover_record::phase& each) {
        return each.name == "fencing" || each.name == "promoting";
    });
}

}  // namespace

outcome plan_runner::permit_restart(int node)
{
    if (auto obstacle = restart_obstacle(node); !obstacle.empty())
        return refusal{.message = fmt::format("node {} may not be restarted", node),
                       .detail = std::move(obstacle)};
    record_.plan.awaits_old_primary = true;
    state_.restart_permitted_at = when_.now;
    add_log(config::message_level::log,
            fmt::format("node {} is restarted, because no standby can replace it", node),
            fmt::format("No standby is promoted automatically for {} s.",
                        primary_restart_timeout.count()));
    return std::nullopt;
}

/// Returns an empty string if the node may be started as the primary.
std::string plan_runner::restart_obstacle(int node)
{
    const auto& plan = record_.plan;
    if (!rules().is_managed || !record_.has_history || node != record_.primary)
        return "It is not the primary.";
    if (record_.is_paused) return "Automatic failover is paused.";
    if (plan.step != plan_step::choosing || is_plan_running(record_) || state_.named ||
        !step_.awaited.empty() || condition() != primary_condition::down)
        return "No failover is blocked by its failure.";
    if (plan.awaits_old_primary) return "It is being restarted already.";
    if (plan.is_switchover || record_.is_fenced || record_.is_restored ||
        record_.node(node).has_standby_signal || !plan.commands_run.empty() ||
        has_left_choosing(plan_event()))
        return "It may have been fenced, or has lost WAL.";
    for (const auto& each : observed_.servers) {
        const auto& known = record_.node(each.id());
        if (each.id() != node &&
            (each.is_writable() || known.was_abandoned || known.state == node_state::false_primary))
            return fmt::format("Node {} may be a primary.", each.id());
    }
    // A person may be about to promote it, and a primary that never starts must not postpone the
    // failover again and again.
    const bool has_successor = choose_candidate(record_, observed_, rules(), false).node >= 0 ||
                               choose_wal_transfer(record_, observed_, rules(), false).to >= 0;
    return has_successor ? "A standby can replace it." : "";
}

void plan_runner::expire_restart()
{
    if (record_.plan.awaits_old_primary &&
        has_passed(state_.restart_permitted_at.value_or(since_) + primary_restart_timeout))
        record_.plan.awaits_old_primary = false;
}

}  // namespace pgtorii::ha
