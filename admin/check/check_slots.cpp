#include "admin/check/check_slots.hpp"

#include "ha/failover/slot_plan.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace pgtorii::admin::check {
namespace {

class slot_checker {
public:
    slot_checker(const configuration& conf, const cluster_facts& facts,
                 const ha::cluster_record& record)
        : conf_(conf),
          facts_(facts),
          record_(record)
    {
    }

    std::vector<config::diagnostic> run()
    {
        const auto evidence = evidence_of(conf_, facts_);
        const auto primary =
            std::ranges::find_if(evidence.servers, &ha::server_evidence::is_writable);
        const bool may_fail_over =
            conf_.cluster.failover.promotes() && primary != evidence.servers.end();
        for (const auto& each : facts_.servers) {
            const auto& server = *evidence.find(each.node);
            for (const auto& issue : problems::find_slot_problems(conf_, server, record_))
                findings_.push_back(as_finding(conf_, issue, conf_.file));
            if (server.is_writable()) check_primary(each);
            if (may_fail_over && is_candidate(server)) check_candidate(each, *primary);
        }
        return std::move(findings_);
    }

private:
    void warn(int node, std::string_view message, std::string_view hint)
    {
        findings_.push_back(
            finding(config::severity::warning, place_of(conf_.node(node)), message, hint));
    }

    void check_primary(const server_facts& primary)
    {
        const auto& slots = primary.role_check.observed.facts.slots;
        for (const auto& name : primary.replication.synchronized_slots) {
            const auto slot = std::ranges::find(slots, name, &ha::replication_slot::name);
            if (slot != slots.end() && slot->is_physical && slot->is_active) continue;
            warn(primary.node,
                 fmt::format("logical failover slots stall: no standby uses the slot \"{}\" in "
                             "synchronized_standby_slots",
                             name),
                 "Start that standby, or remove the slot from synchronized_standby_slots.");
        }
    }

    void check_candidate(const server_facts& candidate, const ha::server_evidence& primary)
    {
        if (candidate.role_check.observed.facts.failover_slot_count <
            primary.facts.failover_slot_count)
            warn(candidate.node,
                 "a failover to this node will lose logical failover slots of the primary",
                 "Enable sync_replication_slots on this node.");
        // True if a failover removes the replication slots of the new and the old primary from
        // synchronized_standby_slots.
        const bool updates_slot_list = ha::manages_slots(conf_.cluster.failover) &&
                                       candidate.role_check.observed.facts.may_alter_system;
        for (const auto& name : candidate.replication.synchronized_slots) {
            const bool has_owner = std::ranges::any_of(facts_.servers, [&](const auto& each) {
                const bool remains = each.node != candidate.node && each.node != primary.id();
                return (remains || updates_slot_list) &&
                       each.replication.slot_name.value_or(name) == name;
            });
            if (has_owner || (updates_slot_list && ha::slot_owner(record_, name) >= 0)) continue;
            warn(candidate.node,
                 fmt::format(
                     "after a failover to this node, logical failover slots will stall: no "
                     "remaining standby uses the slot \"{}\" in its synchronized_standby_slots",
                     name),
                 "List only the slots of the other standbys in synchronized_standby_slots on this "
                 "node.");
        }
    }

    const configuration& conf_;
    const cluster_facts& facts_;
    const ha::cluster_record& record_;
    std::vector<config::diagnostic> findings_;
};

}  // namespace

std::vector<config::diagnostic> check_slots(const configuration& conf, const cluster_facts& facts,
                                            const ha::cluster_record& record)
{
    return slot_checker{conf, facts, record}.run();
}

}  // namespace pgtorii::admin::check
