#include "admin/problems/slot_rules.hpp"

#include "ha/failover/slot_plan.hpp"
#include "ha/view/cluster_view.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <string>

namespace pgtorii::admin::problems {
namespace {

using server = ha::server_evidence;

void find_stalled_slots(const site_facts& site, const server& primary, std::vector<problem>& found)
{
    const auto& slots = primary.facts.slots;
    for (const auto& name : site.survey_of(primary).synchronized_slots) {
        const auto slot = std::ranges::find(slots, name, &ha::replication_slot::name);
        if (slot != slots.end() && slot->is_physical && slot->is_active) continue;
        found.push_back(
            {.node = primary.id(),
             .subject = name,
             .message = "logical failover slots stall",
             .detail =
                 fmt::format("no standby uses the slot \"{}\" in synchronized_standby_slots", name),
             .hint = "Start that standby, or remove the slot from synchronized_standby_slots."});
    }
}

/// Names what the standby lacks of PostgreSQL's requirements for the synchronization of slots.
std::string synchronization_remedy(const server_survey& standby)
{
    if (!standby.is_known) return "Enable sync_replication_slots on this node.";
    std::vector<std::string> steps;
    for (const auto* const name : {"sync_replication_slots", "hot_standby_feedback"}) {
        if (!standby.settings.contains(name)) steps.push_back(fmt::format("Enable {}", name));
    }
    if (!standby.settings.contains("primary_slot_name"))
        steps.emplace_back("Create a physical slot on the primary, and set primary_slot_name");
    if (steps.empty())
        return "See its server log. It needs a dbname in primary_conninfo, and copies a slot only "
               "after the consumer has advanced it.";
    return fmt::format("{} on this node.", fmt::join(steps, " on this node. "));
}

void find_slots_after_failover(const site_facts& site, const server& candidate,
                               std::vector<problem>& found)
{
    const auto& primary = *site.primary();
    const auto& survey = site.survey_of(candidate);
    if (candidate.facts.failover_slot_count < primary.facts.failover_slot_count)
        found.push_back(
            {.node = candidate.id(),
             .message = "a failover to this node will lose logical failover slots of the primary",
             .hint = synchronization_remedy(survey)});
    // True if a failover removes the replication slots of the new and the old primary from
    // synchronized_standby_slots.
    const bool updates_slot_list =
        ha::manages_slots(site.failover()) && candidate.facts.may_alter_system;
    for (const auto& name : survey.synchronized_slots) {
        const bool has_owner = std::ranges::any_of(site.evidence.servers, [&](const server& each) {
            const bool remains = each.id() != candidate.id() && each.id() != primary.id();
            const auto& own = site.survey_of(each);
            return each.config.is_configured && (remains || updates_slot_list) &&
                   (!own.is_known || own.setting("primary_slot_name") == name);
        });
        if (has_owner || (updates_slot_list && ha::slot_owner(site.record, name) >= 0)) continue;
        found.push_back(
            {.node = candidate.id(),
             .subject = name,
             .message = "after a failover to this node, logical failover slots will stall",
             .detail = fmt::format(
                 "no remaining standby uses the slot \"{}\" in its synchronized_standby_slots",
                 name),
             .hint = "List only the slots of the other standbys in synchronized_standby_slots on "
                     "this node."});
    }
}

}  // namespace

std::vector<problem> find_failover_slot_risks(const site_facts& site)
{
    std::vector<problem> found;
    if (!site.conf.cluster.compares_histories()) return found;
    for (const auto* each : site.responding()) {
        if (each->is_writable()) find_stalled_slots(site, *each, found);
    }
    for (const auto* each : site.candidates()) find_slots_after_failover(site, *each, found);
    for (auto& each : found) each.grace = ha::outage::grace;
    return found;
}

}  // namespace pgtorii::admin::problems
