#include "ha/record/record_transition.hpp"

namespace pgtorii::ha {
namespace {

int promoted_node(const cluster_record& record)
{
    return record.plan.step == plan_step::promoting ? record.plan.candidate : -1;
}

bool strengthens_guarantee(const cluster_record& before, const cluster_record& after)
{
    for (int id = 0; id < std::ssize(before.nodes); ++id) {
        if (before.node(id).sync > after.node(id).sync) return true;
    }
    return after.sync.count > before.sync.count;
}

}  // namespace

bool is_legal_transition(const cluster_record& before, const cluster_record& after)
{
    if (after.epoch < before.epoch || after.event_count < before.event_count) return false;
    if (after.epoch > before.epoch) return true;

    // Each promotion needs a new epoch: an epoch names one server, as the candidate and then as the
    // primary.
    if (promoted_node(after) >= 0 && promoted_node(after) != promoted_node(before)) return false;
    if (!before.has_history || !after.has_history || after.primary == promoted_node(before))
        return true;
    if (after.primary != before.primary || after.timeline < before.timeline) return false;
    if (after.timeline > before.timeline) return true;

    // On one timeline, the minimum LSN of a candidate never decreases. Under synchronous_mode, the
    // recorded guarantee becomes stronger only at the end of a change that was stored first.
    if (after.sync.confirmed_lsn < before.sync.confirmed_lsn) return false;
    return !before.sync.is_owned || !after.sync.is_owned || before.sync.is_changing ||
           !strengthens_guarantee(before, after);
}

}  // namespace pgtorii::ha
