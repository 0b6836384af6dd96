// What the log and the history say about the cost of a change of primary.

#include "ha/failover/plan_runner.hpp"

#include "ha/record/replication.hpp"
#include "ha/record/synchronous.hpp"

#include <fmt/format.h>

namespace pgtorii::ha {

using config::message_level;

void plan_runner::report_loss(const server_evidence& successor)
{
    auto loss = loss_with(record_, seen_, successor);
    const auto& plan = record_.plan;
    // A restart hides where a candidate forked, but no client has written since it was checked.
    auto& safe_in_plan = own_.candidates[successor.id()].safe_in_plan;
    const auto last_commit = own_.candidates[successor.id()].last_commit_lsn;
    const bool was_checked = loss.is_known
                                 ? last_commit != 0 && successor.facts.fork_lsn >= last_commit
                                 : last_commit != 0 || safe_in_plan == plan.event;
    if (was_checked && !is_foreign(record_, successor.facts) &&
        successor.facts.timeline > record_.timeline)
        loss.synchronous_risk.clear();
    safe_in_plan = loss.synchronous_risk.empty() ? plan.event : 0;
    const bool is_clean = (is_demoted(successor) && has_all_wal(successor)) ||
                          (plan.is_switchover && plan.candidate == successor.id() &&
                           (successor.facts.in_recovery || (loss.is_known && loss.bytes == 0)));
    const bool is_synchronous =
        record_.sync.count > 0 && record_.lsn != 0 && !record_.sync.is_optional;
    const bool is_safe = is_clean || (is_synchronous && loss.synchronous_risk.empty());
    auto& event = plan_event();
    event.outcome = failover_record::in_progress;
    event.epoch = record_.epoch;
    event.new_primary = successor.id();
    event.lost_bytes = is_clean ? 0 : loss.bytes;
    event.was_forced = own_.named && !is_safe;
    event.hint.clear();
    if (!is_safe) record_.lossy_epoch = record_.epoch;
    const auto* verdict = "Replication was asynchronous: later commits may be lost, too.";
    if (record_.lsn == 0)
        verdict = "The old primary was never reached: later commits may be lost, too.";
    if (!loss.synchronous_risk.empty()) verdict = "Synchronous commits may be lost.";
    if (is_safe)
        verdict = is_clean ? "No acknowledged commit is lost." : "No synchronous commit is lost.";
    event.detail =
        fmt::format("{}{} bytes of WAL are known to be lost. {}",
                    is_safe || event.lost_bytes == 0 ? "" : "At least ", event.lost_bytes, verdict);
    if (is_safe && !is_clean) event.detail += synchronous_assumptions(record_, seen_);
    const int slots = record_.failover_slot_count - successor.facts.failover_slot_count;
    if (slots > 0)
        event.detail +=
            fmt::format(" The new primary lacks {} of the logical failover slots.", slots);
    say(is_safe && slots <= 0 ? message_level::log : message_level::warning,
        is_demoted(successor) ? fmt::format("node {} is promoted again", successor.id())
        : record_.primary < 0
            ? fmt::format("node {} replaces an unknown server as the primary", successor.id())
            : fmt::format("node {} replaces node {} as the primary", successor.id(),
                          record_.primary),
        event.detail);
}

}  // namespace pgtorii::ha
