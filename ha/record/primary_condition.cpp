#include "ha/record/primary_condition.hpp"

#include "ha/record/replication.hpp"

#include <algorithm>

namespace pgtorii::ha {

std::uint64_t retained_position(const cluster_record& record, const server_facts& primary)
{
    const bool has_forked = primary.timeline > record.timeline && primary.recovery_end != 0;
    return has_forked ? primary.recovery_end : primary.lsn;
}

bool is_behind_standby(const cluster_record& record, const cluster_evidence& observed,
                       bool needs_proof)
{
    const auto& primary = *observed.find(record.primary);
    const bool has_forked = primary.facts.timeline > record.timeline;
    return std::ranges::any_of(observed.servers, [&](const server_evidence& each) {
        const bool may_have_followed =
            has_forked && (each.facts.timeline > record.timeline ||
                           (each.facts.is_receiving && each.facts.is_timeline_minimum));
        return is_current_standby(record, each) && !may_have_followed &&
               each.facts.lsn > retained_position(record, primary.facts) &&
               (!needs_proof || each.progress.answer_ended <= primary.progress.answered_at);
    });
}

const server_evidence* successor_of(const server_evidence& leader, const cluster_evidence& observed)
{
    for (const auto& each : observed.servers) {
        if (each.is_writable() && each.facts.system_identifier == leader.facts.system_identifier &&
            each.facts.timeline > leader.facts.timeline)
            return &each;
    }
    return nullptr;
}

const server_evidence* newer_primary_at_start(const cluster_record& record,
                                              const cluster_evidence& observed)
{
    const auto* const primary = observed.find(record.primary);
    if (observed.had_primary || !primary || has_standbys(record, observed, *primary))
        return nullptr;
    for (const auto& each : observed.servers) {
        const bool is_newer = each.is_writable() && each.facts.timeline > primary->facts.timeline &&
                              !is_foreign(record, each.facts);
        if (is_newer && record.node(each.id()).history != node_history::diverged &&
            (!each.facts.receivers.empty() || has_standbys(record, observed, each)))
            return &each;
    }
    return nullptr;
}

primary_condition condition_of_primary(const cluster_record& record,
                                       const cluster_evidence& observed)
{
    using enum primary_condition;
    const auto* const primary = observed.find(record.primary);
    if (!primary || !record.has_history) return unknown;
    if (record.node(record.primary).state == node_state::detached) return detached;
    if (primary->is_lost && primary->has_failed) return down;
    const bool is_named = observed.manager && observed.manager->has_leader;
    if (is_named && observed.manager->leader != record.primary) {
        // A partitioned Patroni member may report a former leader.
        const auto* const leader = observed.find(observed.manager->leader);
        if (!leader || !leader->is_writable() || leader->facts.timeline >= record.timeline)
            return deposed;
    }
    if (!primary->has_facts || !observed.is_complete) return unknown;
    const auto& facts = primary->facts;
    if (is_foreign(record, facts)) return other_history;
    if (facts.in_recovery) return in_recovery;
    if (record.is_restored) return other_history;
    if (facts.timeline != 0 && facts.timeline < record.timeline) return other_history;
    if (facts.timeline != 0 && facts.fenced_timeline == facts.timeline && !record.is_fenced)
        return fenced;
    return !is_named && newer_primary_at_start(record, observed) ? contested : fit;
}

}  // namespace pgtorii::ha
