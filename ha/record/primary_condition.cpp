#include "ha/record/primary_condition.hpp"

#include "ha/record/replication.hpp"

namespace pgtorii::ha {

const server_evidence* rival_at_start(const cluster_record& record, const cluster_evidence& seen)
{
    const auto* const primary = seen.find(record.primary);
    if (seen.had_primary || !primary || has_standbys(record, seen, *primary)) return nullptr;
    for (const auto& each : seen.servers) {
        const bool is_newer = each.is_writable() && each.facts.timeline > primary->facts.timeline &&
                              !is_foreign(record, each.facts);
        if (is_newer && record.node(each.id()).history != node_history::diverged &&
            (!each.facts.receivers.empty() || has_standbys(record, seen, each)))
            return &each;
    }
    return nullptr;
}

primary_condition condition_of_primary(const cluster_record& record, const cluster_evidence& seen)
{
    using enum primary_condition;
    const auto* const primary = seen.find(record.primary);
    if (!primary || !record.has_history) return unknown;
    if (record.node(record.primary).state == node_state::detached) return detached;
    if (primary->is_lost && primary->has_failed) return down;
    const bool is_named = seen.manager && seen.manager->has_leader;
    if (is_named && seen.manager->leader != record.primary) return deposed;
    if (!primary->has_facts || !seen.is_complete) return unknown;
    const auto& facts = primary->facts;
    if (is_foreign(record, facts)) return other_history;
    if (facts.in_recovery) return in_recovery;
    if (facts.timeline != 0 && facts.timeline < record.timeline) return other_history;
    if (facts.timeline != 0 && facts.fenced_timeline == facts.timeline && !record.is_fenced)
        return fenced;
    return !is_named && rival_at_start(record, seen) ? contested : fit;
}

}  // namespace pgtorii::ha
