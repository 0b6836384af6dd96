// Predicts the outcome of a promotion from the last probes, without changing anything.

#include "ha/failover/failover_machine.hpp"
#include "ha/failover/plan_steps.hpp"

#include <algorithm>

namespace pgtorii::ha {

switchover_preview failover_machine::preview(int node, const cluster_evidence& observed,
                                             const cluster_config& config, moment when) const
{
    if (node < 0) return preview_best(observed, config, when);
    const auto* const server = observed.find(node);
    if (!server) return {.refused = not_promotable(fmt::format("node id {} is not valid", node))};

    auto copy = *this;
    decision ignored;
    const machine_part step{copy.shared_, observed, config, when, ignored};
    primary_tracking tracking{step, copy.tracking_};
    node_states nodes{step, copy.nodes_};
    plan_runner plan{step, copy.plan_, tracking, nodes};
    switchover_preview found{.node = node, .refused = plan.refuses_promotion(*server)};
    if (found.refused || record().plan.is_active() || !observed.find(record().primary))
        return found;
    plan.name_candidate({.what = admin_request::kind::promote, .node = node});
    found.is_switchover = copy.record().plan.is_switchover;
    if (!found.is_switchover) return found;
    auto objection = switchover_steps{plan, observed}.objection_to_switchover();
    // The switchover itself compares the slots by name, with queries of its own.
    if (objection.empty() && server->facts.failover_slot_count <
                                 observed.find(record().primary)->facts.failover_slot_count)
        objection = fmt::format("node {} would lose logical failover slots of the primary; pgtorii "
                                "check names the cause",
                                node);
    if (!objection.empty()) found.refused = not_promotable(std::move(objection));
    return found;
}

/// Picks the best standby. A switchover loses no WAL, so the priority matters more than the LSN.
switchover_preview failover_machine::preview_best(const cluster_evidence& observed,
                                                  const cluster_config& config, moment when) const
{
    std::vector<const server_evidence*> standbys;
    for (const auto& each : observed.servers) {
        if (each.config.is_configured && each.is_standby() && each.facts.is_receiving &&
            !each.is_detached && !each.config.disallow_failover &&
            each.config.failover_priority > 0 && !each.facts.has_apply_delay &&
            each.facts.replay != replay_activity::paused)
            standbys.push_back(&each);
    }
    std::ranges::sort(standbys, std::greater<>{}, [](const server_evidence* each) {
        return std::tuple{each->config.failover_priority, each->facts.lsn, -each->id()};
    });
    if (standbys.empty()) {
        return {.refused = not_promotable("no standby is attached, streaming, replaying without "
                                          "delay and eligible for failover")};
    }
    for (const auto* const each : standbys) {
        if (auto found = preview(each->id(), observed, config, when); !found.refused) return found;
    }
    return preview(standbys.front()->id(), observed, config, when);
}

}  // namespace pgtorii::ha
