#include "ha/failover/failover_machine.hpp"

#include "core/base/always_assert.hpp"
#include "ha/record/node_identity.hpp"
#include "ha/record/record_transition.hpp"

#include <utility>

namespace pgtorii::ha {

failover_machine::failover_machine(cluster_record stored, clock::time_point since, bool is_observer)
    : shared_{.record = std::move(stored), .since = since, .is_observer = is_observer},
      plan_{.step = {.begun = since}, .plan_begun = since}
{
}

decision failover_machine::step(cluster_evidence observed, const cluster_config& config,
                                moment when)
{
    decision out;
    for (auto& each : observed.servers) {
        if (each.config.is_configured && each.probed_at < shared_.since)
            out.probes.emplace_back(each.id(), shared_.since);
        if (each.progress.answered_at < shared_.since) each.answers = each.has_facts = false;
    }
    machine_part step{shared_, observed, config, when, out};
    reset_discovered_nodes(shared_.record, config);
    if (config.compares_histories() && renumber_nodes(shared_.record, config)) {
        step.add_log(config::message_level::log, "the backends have been renumbered",
                     "The entries of the state file now apply to the new node IDs.");
    }
    run_parts(step, config.compares_histories());
    return out;
}

void failover_machine::run_parts(const machine_part& step, bool compares_histories)
{
    primary_tracking tracking{step, tracking_};
    node_states nodes{step, nodes_};
    plan_runner plan{step, plan_, tracking, nodes};
    standby_upkeep standbys{step, standbys_};
    synchronous_upkeep synchronous{step, synchronous_};
    slot_upkeep slots{step, slots_};
    const bool decides = !shared_.is_observer;
    auto before = record();

    if (std::exchange(is_new_, false) && decides) plan.resume();
    for (const auto& ended : take_ended_orders()) {
        synchronous.on_result(ended);
        slots.on_result(ended);
        standbys.on_result(ended, plan.on_result(ended));
    }
    if (compares_histories) {
        tracking.check_restart();
        tracking.forget_other_cluster([&] { plan.cancel_plan("the cluster was reinitialized"); });
        before.has_history = record().has_history;  // a new history may have any primary
        if (decides) plan.follow_manager();
        tracking.find_first_primary();
        tracking.track_primary();
        tracking.store_positions();
    }
    nodes.track_nodes();
    admin_requests{step, requests_, nodes, plan, slots}.process_requests();
    if (!compares_histories) {
        if (record().plan.is_active()) plan.cancel_plan("the configuration has changed");
        nodes.choose_fixed_primary();
    } else if (decides) {
        plan.update();
        synchronous.update();
        standbys.update();
        slots.update();
        commit_alerts{step, alerts_}.update();
    }
    if (!standbys.is_undoing()) plan.send_answers();
    always_assert(is_legal_transition(before, record()));
}

void failover_machine::on_result(std::uint64_t order, order_result result)
{
    if (const auto found = shared_.running.find(order); found != shared_.running.end())
        found->second.result = std::move(result);
}

std::vector<running_order> failover_machine::take_ended_orders()
{
    std::vector<running_order> ended;
    std::erase_if(shared_.running, [&](const auto& each) {
        if (each.second.result) ended.push_back(each.second);
        return each.second.result.has_value();
    });
    return ended;
}

}  // namespace pgtorii::ha
