// The steps of a switchover up to the promotion: checks, draining transactions, catching up, and
// repointing the standbys.

#include "ha/failover/plan_steps.hpp"

#include "ha/failover/synchronous_choice.hpp"
#include "ha/record/owned_setting.hpp"
#include "ha/record/replication.hpp"
#include "ha/record/standby_names.hpp"

#include <algorithm>

namespace pgtorii::ha {
namespace {

constexpr std::chrono::seconds catch_up_timeout{10};
/// The wait for Patroni's new leader to become writable after Patroni has answered the request.
constexpr std::chrono::seconds delegation_timeout{30};

/// Returns true if replay is delayed or paused. After it is repointed, such a standby streams only
/// once it has replayed its existing WAL.
bool replays_late(const server_evidence& standby)
{
    return standby.facts.has_apply_delay || standby.facts.replay == replay_activity::paused;
}

}  // namespace

/// The standbys that stream directly from the old primary. A cascaded one follows its sender.
std::vector<const server_evidence*> switchover_steps::standbys_to_repoint() const
{
    std::vector<const server_evidence*> found;
    for (const auto& each : observed_.servers) {
        const auto* const sender = sender_of(record_, observed_, each);
        if (each.id() != record_.plan.candidate && is_current_standby(record_, each) &&
            each.facts.is_receiving && (!each.is_lost || each.is_detached) &&
            (!sender || sender == primary()))
            found.push_back(&each);
    }
    return found;
}

/// Returns why the switchover cannot proceed; empty if it can.
std::string switchover_steps::objection_to_switchover() const
{
    const auto& next = *planned_candidate();
    if (!primary()->answers)
        return fmt::format("the primary does not respond; pcp_detach_node -n {} starts a failover",
                           record_.primary);
    if (const auto& failure = primary()->write_failure; !failure.empty())
        return fmt::format("the primary cannot write; pcp_detach_node -n {} starts a failover. {}",
                           record_.primary, failure);
    if (!next.answers) return fmt::format("node {} went down", next.id());
    if (observed_.manager) return {};
    if (std::ranges::any_of(record_.nodes, &node_record::needs_follow_command))
        return "follow_primary_command is still running";
    const auto moved = standbys_to_repoint();
    for (const auto* each : moved) {
        if (rules().moves_standbys() && !each->facts.may_alter_system)
            return fmt::format("sr_check_user cannot run ALTER SYSTEM on node {}: this requires a "
                               "superuser and allow_alter_system",
                               each->id());
    }
    if (auto why = record_.plan.restarts ? objection_to_demotion() : ""; !why.empty()) return why;
    return synchronous_objection(record_.plan.restarts);
}

/// Returns why the candidate would lack synchronous standbys; empty if it would not.
std::string switchover_steps::synchronous_objection(bool counts_old_primary) const
{
    const auto& next = *planned_candidate();
    const auto moved = standbys_to_repoint();
    auto setting = next.facts.synchronous_names.value_or("");
    if (rules().owns_standby_names() && next.facts.may_alter_system) {
        if (rules().synchronous_mode != config::sync_mode::strict) return {};
        synchronous_choice::standby_list eligible;
        for (const auto& each : observed_.servers) {
            if (&each != &next && why_not_listed(record_, observed_, each).empty())
                eligible.push_back(&each);
        }
        setting = setting_for(eligible, {.synchronous_mode = config::sync_mode::strict});
    }
    const auto listed = parse_standby_names(setting);
    const auto count = std::ranges::count_if(observed_.servers, [&](const server_evidence& each) {
        if (&each == primary() && record_.plan.restarts)
            return counts_old_primary && !replays_late(each) &&
                   listed.matches(name_after_demotion());
        const auto name = standby_name_of(record_, each);
        const bool will_follow =
            rules().follow_primary_command.empty()
                ? (rules().moves_standbys() && std::ranges::count(moved, &each) > 0) ||
                      sender_of(record_, observed_, each) == &next
                : each.answers && &each != &next;
        return will_follow && !replays_late(each) && (name.empty() || listed.matches(name));
    });
    if (count >= listed.count || next.facts.commits_locally) return {};
    const bool is_nameless = record_.plan.restarts && name_after_demotion().empty();
    const bool is_unmoved = !rules().moves_standbys() && rules().follow_primary_command.empty();
    return fmt::format("node {} could not commit: its synchronous_standby_names is '{}', and only "
                       "{} of those standbys would stream from it{}",
                       next.id(), setting, count,
                       is_nameless  ? "; set backend_application_name for the old primary"
                       : is_unmoved ? "; set follow_primary_command or auto_promote to repoint them"
                                    : "");
}

bool switchover_steps::has_replayed_target()
{
    const auto& next = *planned_candidate();
    poll(next, step_.begun);
    const bool is_replayed =
        next.facts.lsn >= step_.target_lsn || (next.facts.received_lsn >= step_.target_lsn &&
                                               next.facts.replay == replay_activity::waits_for_wal);
    return next.answers && is_replayed;
}

bool switchover_steps::cancel_on_timeout()
{
    if (!has_passed(std::max(step_.begun, step_.ended) + catch_up_timeout)) return false;
    const bool has_wal = planned_candidate()->facts.received_lsn >= step_.target_lsn;
    return cancel_plan(fmt::format("node {} did not {} the remaining WAL in time",
                                   planned_candidate()->id(), has_wal ? "replay" : "receive"));
}

/// Checks the preconditions, without changing a server or blocking a client.
bool switchover_steps::check()
{
    if (!are_all_fresh(step_.begun) || !step_.awaited.empty()) return false;
    // Wait until the changes of an earlier failover or switchover have been undone.
    if (record_.is_fenced || record_.node(record_.primary).has_standby_signal || is_busy(-1))
        return has_passed(step_.begun + catch_up_timeout) &&
               cancel_plan(
                   "servers are still being reconfigured after the previous change of primary");
    if (const auto why = objection_to_switchover(); !why.empty()) return cancel_plan(why);
    if (step_.target_lsn == 0) step_.target_lsn = primary()->facts.lsn;
    if (!has_replayed_target()) return cancel_on_timeout();
    if (!step_.result && rules().moves_standbys()) {
        // Wait for busy standbys to catch up: while a query blocks replay, a new primary_conninfo
        // has no effect.
        for (const auto* each : standbys_to_repoint()) {
            if (each->facts.replay != replay_activity::busy || each->facts.lsn >= step_.target_lsn)
                continue;
            poll(*each, step_.begun);
            return has_passed(step_.begun + catch_up_timeout) &&
                   cancel_plan(fmt::format(
                       "cannot repoint node {} while its WAL replay lags or is blocked by a query",
                       each->id()));
        }
        failover_order order{.what = failover_order::kind::check,
                             .node = record_.primary,
                             .other = record_.plan.candidate};
        for (const auto* each : standbys_to_repoint())
            order.names.push_back(standby_name_of(record_, *each));
        await(std::move(order));
        return false;
    }
    if (step_.result && !step_.result->is_done)
        return cancel_plan(std::string{step_.result->cause});
    if (record_.plan.restarts && step_.attempt_count++ == 0) {
        await({.what = failover_order::kind::check_demotion,
               .node = record_.primary,
               .other = record_.plan.candidate,
               .text = name_after_demotion()});
        return false;
    }
    enter(plan_step::leaving);
    await({.what = failover_order::kind::leave,
           .node = record_.primary,
           .limit = state_.named->request.drain_timeout});
    return true;
}

bool switchover_steps::leave()
{
    if (!step_.result) return false;
    if (!step_.result->is_done) return cancel_plan(std::string{step_.result->cause});
    enter(rules().asks_patroni ? plan_step::delegating : plan_step::closing);
    return true;
}

/// Asks Patroni to perform the switchover. follow_manager() ends it when the new leader is
/// writable.
bool switchover_steps::delegate()
{
    if (!step_.awaited.empty()) return false;
    if (!step_.result) {
        await({.what = failover_order::kind::delegate, .node = record_.plan.candidate});
        return false;
    }
    if (!step_.result->is_done) return cancel_plan(std::string{step_.result->cause});
    return has_passed(step_.ended + delegation_timeout) &&
           cancel_plan("Patroni has not changed its leader");
}

bool switchover_steps::catch_up()
{
    if (!step_.awaited.empty()) return false;
    if (!step_.result) {
        await({.what = failover_order::kind::position, .node = record_.primary});
        return false;
    }
    if (!step_.result->is_done) return cancel_plan(std::string{step_.result->cause});
    step_.target_lsn = step_.result->lsn;
    if (!has_replayed_target()) return cancel_on_timeout();
    record_.plan.end_lsn = step_.target_lsn;
    enter(plan_step::gathering);
    if (!rules().moves_standbys()) return true;
    for (const auto& each : observed_.servers) {
        if (each.answers || record_.node(each.id()).history != node_history::current) continue;
        add_log(config::message_level::warning,
                fmt::format("cannot repoint node {} because it is down", each.id()),
                "It diverges if it streams from the old primary again.",
                fmt::format("Stop node {} before you start it.", record_.primary));
    }
    for (const auto* each : standbys_to_repoint()) {
        record_.moved.push_back({.node = each->id(),
                                 .candidate = planned_candidate()->id(),
                                 .host = each->facts.sender_host,
                                 .port = each->facts.sender_port});
        await({.what = failover_order::kind::follow,
               .node = each->id(),
               .other = planned_candidate()->id(),
               .names = {standby_name_of(record_, *each)},
               .sender = replays_late(*each) ? record_.primary : -1});
    }
    return true;
}

/// Waits for the standbys to be repointed to the candidate, which happens after the last commit and
/// before the promotion. The old primary keeps writing WAL, such as checkpoints, and a standby that
/// received any past the fork would need pg_rewind.
bool switchover_steps::gather()
{
    if (!step_.awaited.empty()) return false;
    if (step_.result && !step_.result->is_done)
        return cancel_plan(std::string{step_.result->cause});
    return record_.plan.restarts ? begin_demotion() : proceed_with_candidate(*planned_candidate());
}

}  // namespace pgtorii::ha
