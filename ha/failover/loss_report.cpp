// Reports the data loss of a change of primary in the log and in the event history.

#include "ha/failover/plan_runner.hpp"

#include "ha/record/replication.hpp"
#include "ha/record/standby_names.hpp"

#include <fmt/format.h>

namespace pgtorii::ha {

using config::message_level;

namespace {

/// Returns true if `successor` lacks no commit even if standbys reconnect to the old primary.
bool is_sealed_off(cluster_record record, const cluster_evidence& observed,
                   const server_evidence& successor)
{
    record.sync.is_owned = true;  // as in synchronous_mode: a standby must be unable to reconnect
    const auto proof = loss_with(record, observed, successor).proof;
    return proof.risk.empty() && proof.unsealed.empty();
}

}  // namespace

wal_loss plan_runner::assess_loss(const server_evidence& successor)
{
    auto loss = loss_with(record_, observed_, successor);
    // A restart of the candidate hides the LSN of its promotion. The earlier check of its WAL then
    // still holds, because no client has written since.
    auto& known = state_.candidates[successor.id()];
    const auto last_commit = known.last_commit_lsn;
    const auto fork = successor.facts.fork_lsn;
    const bool was_safe = known.safe_in_plan == record_.plan.event;
    // Sealed standbys stay cut off from the old primary until the failover ends, so a late
    // promotion need not query them again.
    const bool is_still_safe = was_safe && known.was_sealed &&
                               fork >= std::max(known.safe_lsn, record_.sync.confirmed_lsn);
    const bool was_checked = loss.is_known
                                 ? (last_commit != 0 ? fork >= last_commit : is_still_safe)
                                 : last_commit != 0 || was_safe;
    if (was_checked && !is_foreign(record_, successor.facts) &&
        successor.facts.timeline > record_.timeline)
        loss.proof = {.unknown_standbys = last_commit != 0 ? "" : known.unproven};
    if (state_.fencing == fence_state::succeeded || (primary() && primary()->is_standby()))
        loss.proof.unsealed.clear();
    known.safe_in_plan = loss.proof.risk.empty() ? record_.plan.event : 0;
    known.safe_lsn = successor.facts.received_lsn;
    known.was_sealed = is_sealed_off(record_, observed_, successor);
    known.unproven = loss.proof.gap();
    return loss;
}

/// Describes the slots and synchronous settings that the old primary had and the new one lacks.
/// Each sentence begins with a space.
std::string plan_runner::describe_lost_features(const server_evidence& successor) const
{
    std::string text;
    if (const int slots = record_.failover_slot_count - successor.facts.failover_slot_count;
        slots > 0)
        text += fmt::format(" The new primary lacks {} of the logical failover slots.", slots);
    const auto setting = successor.facts.synchronous_names.value_or(record_.sync.setting);
    if (record_.lsn == 0 || record_.sync.count == 0 || rules().has_manager) return text;
    if (!rules().owns_standby_names() && parse_standby_names(setting).count < record_.sync.count)
        text += fmt::format(
            " The new primary's synchronous_standby_names is weaker: '{}' instead of '{}'.",
            setting, record_.sync.setting);
    if (successor.facts.commits_locally && !record_.sync.is_optional)
        text += " The new primary's synchronous_commit does not wait for standbys.";
    return text;
}

void plan_runner::report_loss(const server_evidence& successor)
{
    const auto loss = assess_loss(successor);
    const auto& plan = record_.plan;
    const bool is_clean = (is_demoted(successor) && has_all_wal(successor)) ||
                          (plan.is_switchover && plan.candidate == successor.id() &&
                           (successor.facts.in_recovery || (loss.is_known && loss.bytes == 0)));
    const bool is_synchronous =
        record_.sync.count > 0 && record_.lsn != 0 && !record_.sync.is_optional;
    const bool seems_safe = is_clean || (is_synchronous && loss.proof.risk.empty());
    const bool is_proven = is_clean || (seems_safe && loss.proof.gap().empty());
    std::string summary = "Replication was asynchronous: later commits may be lost, too.";
    if (is_proven)
        summary = is_clean ? "No acknowledged commit is lost." : "No synchronous commit is lost.";
    else if (seems_safe)
        summary =
            "It is unproven that the new primary has all synchronous commits. " + loss.proof.gap();
    else if (!loss.proof.risk.empty())
        summary = "Synchronous commits may be lost. " + loss.proof.risk;
    else if (record_.lsn == 0)
        summary = "The old primary was never reached: later commits may be lost, too.";
    if (!is_proven) ++record_.loss_count;

    const auto lost_features = describe_lost_features(successor);
    auto& event = plan_event();
    event.outcome = failover_record::in_progress;
    event.epoch = record_.epoch;
    event.new_primary = successor.id();
    event.lost_bytes = is_clean ? 0 : loss.bytes;
    event.was_forced = state_.named && !seems_safe;
    event.hint.clear();
    event.detail = fmt::format("{}{} bytes of WAL are known to be lost. {}{}",
                               seems_safe || event.lost_bytes == 0 ? "" : "At least ",
                               event.lost_bytes, summary, lost_features);
    add_log(is_proven && lost_features.empty() ? message_level::log : message_level::warning,
            is_demoted(successor) ? fmt::format("node {} is promoted again", successor.id())
            : record_.primary < 0
                ? fmt::format("node {} replaces an unknown server as the primary", successor.id())
                : fmt::format("node {} replaces node {} as the primary", successor.id(),
                              record_.primary),
            event.detail);
}

}  // namespace pgtorii::ha
