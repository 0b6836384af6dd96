// How pcp_promote_node begins or changes a failover or switchover.

#include "ha/failover/plan_runner.hpp"

#include "ha/record/replication.hpp"

#include <algorithm>
#include <fmt/format.h>

namespace pgtorii::ha {

outcome plan_runner::refuses_promotion(const server_evidence& server) const
{
    const int id = server.id();
    const auto& plan = record_.plan;
    if (!config_.compares_histories()) return not_promotable("ALWAYS_PRIMARY names the primary");
    if (is_plan_running(record_) && !state_.named && plan.step == plan_step::promoting &&
        plan.candidate == id)
        return std::nullopt;  // the request gets the outcome of this promotion
    if (is_plan_running(record_) &&
        (state_.named || plan.is_switchover || plan.step > plan_step::choosing))
        return not_promotable("promote node operation is in progress");
    // A mistyped node ID must not discard the commits of a working cluster.
    const bool is_stale =
        is_foreign(record_, server.facts) || server.facts.timeline < record_.timeline;
    if (server.is_writable() && is_stale && (!plan.is_active() || is_plan_running(record_)))
        return not_promotable(fmt::format("node id {} is not a standby that can be promoted: it is "
                                          "a former primary, or belongs to another cluster",
                                          id));
    if (server.is_writable() && (!observed_.manager || &server == observed_.managers_leader()))
        return std::nullopt;
    if (rules().has_manager && !observed_.manager) {
        return not_promotable(rules().asks_patroni
                                  ? "Patroni does not respond at patroni_urls"
                                  : "promotion is left to an external manager (cluster_manager)");
    }
    if (!rules().promotes() && !observed_.manager)
        return not_promotable("neither failover_command nor auto_promote is set");
    const bool is_switchover = record_.has_history && !plan.is_active();
    const bool is_ineligible =
        is_switchover && (!is_current_standby(record_, server) || server.is_lost);
    if (!server.is_standby() || is_ineligible || is_busy(id, "follow_primary_command"))
        return not_promotable(fmt::format("node id {} is not a standby that can be promoted", id));
    return std::nullopt;
}

void plan_runner::name_candidate(const admin_request& request)
{
    auto& plan = record_.plan;
    const auto& server = *observed_.find(request.node);
    const bool is_blocked = plan.is_active() && !is_plan_running(record_);
    // A failover that is blocked only because it is paused has warned of no data loss, so this
    // request does not count as accepting one.
    const bool is_only_paused = record_.is_paused && plan.step == plan_step::choosing &&
                                choose_candidate(record_, observed_, rules(), true).node >= 0;
    answer(not_promotable("another promote request has replaced it"));
    state_.named = {.request = request,
                    .is_forced = (is_blocked && !is_only_paused) || !record_.has_history ||
                                 server.is_writable()};
    if (!plan.is_active()) {
        const bool is_switchover =
            record_.has_history && !server.is_writable() && !primary()->is_closed;
        begin(is_switchover ? plan_step::checking : plan_step::closing, is_switchover,
              fmt::format("An administrator requested the promotion of node {}.", request.node));
        plan.candidate = request.node;
        plan.restarts = is_switchover && !rules().restart_command.empty();
        return;
    }
    if (!is_blocked) return;
    // The administrator takes responsibility for the old primary, and for a candidate whose
    // promotion was already ordered.
    if (plan.step == plan_step::fencing) state_.fencing = fence_state::waived;
    if (plan.step == plan_step::promoting && plan.candidate != request.node &&
        planned_candidate()) {
        auto& abandoned = record_.edit(plan.candidate);
        abandoned.history = node_history::diverged;
        abandoned.was_abandoned = true;
    }
    if (server.is_standby()) std::erase(plan.commands_run, request.node);
    plan.is_switchover = plan.restarts = false;
    enter(plan_step::choosing);
}

/// Answers pcp_promote_node, if it waits.
void plan_runner::answer(outcome result)
{
    if (const auto named = std::exchange(state_.named, std::nullopt))
        state_.answers.emplace_back(named->request.id, std::move(result));
}

void plan_runner::send_answers()
{
    std::ranges::move(std::exchange(state_.answers, {}), std::back_inserter(out_.answers));
}

}  // namespace pgtorii::ha
