// Decides which servers sessions may use, from the stored failover decisions and this process's own
// probes.

#include "ha/monitor/cluster_state.hpp"

#include "ha/record/primary_condition.hpp"
#include "ha/record/replication.hpp"

#include <algorithm>

namespace pgtorii::ha {

bool cluster_state::is_detached(const record& node) const
{
    return node.restriction == local_restriction::detached ||
           decided_.node(node.config.id).state == node_state::detached;
}

int cluster_state::usable_primary() const
{
    const auto* const node = find(decided_.primary);
    if (!node || node->look.number == 0 || why_down(*node) != down_reason::none) return -1;
    if (!compares_histories()) {
        const bool is_publisher = !is_raw() && config_.flagged_primary() < 0;
        return is_publisher && node->facts.in_recovery ? -1 : decided_.primary;
    }
    const bool is_replaced = decided_.plan.is_active() && !decided_.plan.is_switchover;
    const bool is_usable = condition_of_primary(decided_, evidence()) == primary_condition::fit;
    return is_usable && !is_replaced ? decided_.primary : -1;
}

/// Returns true if the node may act as the primary although it is in recovery. An ALWAYS_PRIMARY
/// node may not once it has been writable, or under a cluster manager: it has then been demoted.
bool cluster_state::may_be_in_recovery(const record& node) const
{
    if (config_.mode != config::clustering_mode::streaming_replication) return true;
    return node.config.always_primary && !node.was_writable && !config_.failover.has_manager;
}

/// Returns true if the node's address may lead to several servers, as the reader endpoint of a
/// managed cluster does.
bool cluster_state::may_be_several(const record& node) const
{
    return node.is_several || (config_.failover.has_manager && config_.flagged_primary() >= 0 &&
                               !node.config.always_primary && !node.config.is_discovered);
}

/// Returns true if the node must get no new reads, mainly because it may not be on the primary's
/// timeline.
bool cluster_state::is_astray(const record& node) const
{
    const int id = node.config.id;
    if (id == primary_) return false;
    // A switchover restarts the old primary as a standby, and takes it out of service until it
    // streams. Send it no new reads: their transactions would be aborted.
    if (id == decided_.primary && decided_.plan.restarts) return true;
    if (is_excluded(node)) return true;
    if (node.look.number == 0) return true;  // not even its address is known
    if (!compares_histories()) return false;
    const auto& facts = node.facts;
    if (is_unverified(node) || (node.has_facts && !facts.in_recovery)) return true;
    if (!decided_.has_history) {
        return std::ranges::any_of(records_, [&facts](const record& other) {
            return other.facts.timeline > facts.timeline;
        });
    }
    const bool is_newer = decided_.timeline != 0 && facts.timeline > decided_.timeline;
    return is_newer || decided_.node(id).history != node_history::current;
}

/// Returns the reason, if any, why the server's last probe disqualifies it.
down_reason cluster_state::flaw_of(const record& node) const
{
    if (!compares_histories() || !decided_.has_history || !node.has_facts) return down_reason::none;
    const auto& facts = node.facts;
    if (is_foreign(decided_, facts)) return down_reason::foreign_system;
    const bool is_stale =
        !facts.in_recovery && facts.timeline != 0 && facts.timeline < decided_.timeline;
    return is_stale ? down_reason::stale_timeline : down_reason::none;
}

/// Returns why a server must not be used even if it responds, or `none`.
down_reason cluster_state::unfitness_of(const record& node) const
{
    if (is_detached(node)) return down_reason::administrator;
    if (const auto reason = flaw_of(node); reason != down_reason::none) return reason;
    if (node.config.is_discovered && !node.discovered.is_admitted && !node.is_down) {
        const auto objection = node.discovered.objection;
        return objection == down_reason::none ? down_reason::unverified : objection;
    }
    switch (decided_.node(node.config.id).state) {
    case node_state::down: return down_reason::failover;
    case node_state::rejoining: return node.is_down ? down_reason::none : down_reason::remembered;
    case node_state::former_primary:
        return compares_histories() || (!is_raw() && !node.config.always_primary)
                   ? down_reason::remembered
                   : down_reason::replaced;
    case node_state::false_primary: return down_reason::second_primary;
    case node_state::serving:
    case node_state::detached: break;
    }
    const auto& plan = decided_.plan;
    const bool is_replaced = node.config.id == decided_.primary && plan.is_active() &&
                             !plan.is_switchover && !node.facts.in_recovery;
    return is_replaced ? down_reason::unreachable : down_reason::none;
}

down_reason cluster_state::why_down(const record& node) const
{
    const auto unfit = unfitness_of(node);
    if (unfit != down_reason::none) return unfit;
    return node.is_down ? down_reason::unreachable : down_reason::none;
}

}  // namespace pgtorii::ha
