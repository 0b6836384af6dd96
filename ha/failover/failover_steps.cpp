// The first steps of a failover: stopping writes, and choosing the candidate.

#include "ha/failover/plan_steps.hpp"

#include "ha/record/replication.hpp"

#include <algorithm>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;
using config::message_level;
using order_kind = failover_order::kind;

/// The standbys get this long to receive and replay the last WAL before they are compared.
constexpr clock::duration replay_timeout = 2s;

std::string cause_of(primary_condition found, const server_evidence& primary)
{
    switch (found) {
    case primary_condition::detached: return "An administrator has detached it.";
    case primary_condition::in_recovery: return "It is in recovery.";
    case primary_condition::other_history:
        return "It has a different system identifier, an older timeline or less WAL than before.";
    case primary_condition::fenced:
        return "Another pgtorii has made it read-only for a switchover.";
    case primary_condition::contested: return "It has no standbys, but a newer primary does.";
    case primary_condition::deposed: return "Patroni reports a different leader.";
    default: return primary.cause;
    }
}

}  // namespace

bool failover_steps::begin_if_lost()
{
    if (!record_.has_history || !primary()) return false;
    const auto found = condition();
    const auto& server = *primary();
    if (found == primary_condition::fit || found == primary_condition::unknown) {
        // A primary that is unusable but not marked down is kept unless there is a replacement.
        if (!server.has_failed && !server.is_restart_overdue) return false;
        for (const auto& each : observed_.servers) poll(each, {});
        const bool has_standby =
            may_replace_primary() &&
            (!rules().failover_command.empty() ||
             choose_candidate(record_, observed_, rules(), false).next_best >= 0 ||
             choose_candidate(record_, observed_, rules(), false).node >= 0);
        if (!has_standby && choose_promoted(record_, observed_, rules(), failed_at()).node < 0)
            return false;
    }
    begin(plan_step::closing, false, cause_of(found, server));
    return true;
}

// Stops client writes to the old primary, and makes it read-only if possible.
bool failover_steps::close()
{
    if (!step_.awaited.empty()) return false;
    const auto* const old = primary();
    if (!step_.result) {
        await({.what = order_kind::close});
        return false;
    }
    // A detached primary is made read-only only if it has a successor. Otherwise clients that
    // connect to it directly can keep writing.
    const bool is_replaced =
        state_.named ? state_.named->request.node != record_.primary
                     : may_replace_primary() &&
                           choose_candidate(record_, observed_, rules(), false).node >= 0;
    if (step_.attempt_count++ == 0 && is_replaced && rules().is_managed && old &&
        old->is_writable() && old->facts.may_alter_system && !old->has_failed &&
        !is_foreign(record_, old->facts)) {
        record_.is_fenced = true;
        await({.what = order_kind::fence,
               .node = old->id(),
               .other = static_cast<int>(old->facts.timeline)});
        return false;
    }
    if (!step_.result->is_done || (step_.attempt_count == 1 && record_.plan.is_switchover)) {
        add_log(
            message_level::warning,
            fmt::format("could not make node {} read-only", record_.primary),
            step_.result->is_done ? "sr_check_user cannot run ALTER SYSTEM on that node."
                                  : step_.result->cause,
            "Stop it after the promotion, or set fence_command. Writes of clients that connect to "
            "it directly are lost.");
    }
    enter(record_.plan.is_switchover ? plan_step::catching_up : plan_step::choosing);
    return true;
}

/// Whether the standbys' positions may still change, within replay_timeout.
bool failover_steps::are_standbys_advancing()
{
    bool is_moving = false;
    for (const auto& each : observed_.servers) {
        const bool may_advance =
            (each.facts.is_receiving && each.progress.has_received) || !is_position_known(each);
        if (!is_current_standby(record_, each) || !may_advance) continue;
        poll(each, step_.begun);
        is_moving = true;
    }
    return is_moving && !has_passed(step_.begun + replay_timeout);
}

/// Whether a server answers again, and is down only until its next health check.
bool failover_steps::is_server_returning()
{
    return std::ranges::any_of(observed_.servers, [this](const server_evidence& each) {
        return each.answers && each.has_failed && !each.is_detached &&
               !has_passed(each.progress.returned_at + probe_timeout);
    });
}

// Chooses the new primary once the standbys' WAL positions have settled.
bool failover_steps::choose()
{
    if (!step_.awaited.empty() || !are_all_fresh(step_.settled()) || are_standbys_advancing() ||
        is_server_returning())
        return false;
    if (state_.named) return choose_named();
    if (tracking_.accepts_restore()) return adopt(*primary());
    auto promoted = choose_promoted(record_, observed_, rules(), failed_at());
    if (condition() == primary_condition::contested) {
        const int rival = newer_primary_at_start(record_, observed_)->id();
        promoted = {.reason = fmt::format("Node {} may have replaced node {} while pgtorii was not "
                                          "running; both are writable.",
                                          rival, record_.primary),
                    .next_best = rival};
    }
    if (const auto* const leader = observed_.managers_leader(); leader && leader->is_writable())
        promoted = {.reason = fmt::format("Patroni's leader, node {}, is on timeline {}.",
                                          leader->id(), leader->facts.timeline)};
    else if (observed_.manager)
        promoted = {.reason = "Patroni has no leader that is a writable backend."};
    if (promoted.node >= 0) return adopt(*observed_.find(promoted.node));
    // Promote the old primary again if a switchover has left it a standby. That only undoes the
    // switchover, so neither paused failover nor a priority applies.
    if (const auto* const old = primary(); old && is_demoted(*old) && !old->is_lost &&
                                           has_all_wal(*old) &&
                                           has_passed(state_.candidates[old->id()].retry_at))
        return proceed_with_candidate(*old);

    if (is_fetching_wal()) return false;
    const bool needs_replay = has_passed(step_.begun + replay_timeout);
    const auto transfer = choose_wal_transfer(record_, observed_, rules(), needs_replay);
    // Standbys are sealed (cut off from the old primary) only if a promotion is imminent; otherwise
    // replication continues.
    const int likely =
        transfer.to >= 0 ? transfer.to : choose_candidate(record_, observed_, rules(), false).node;
    if (likely >= 0 && reason_to_wait(likely).empty() &&
        (begin_sealing() || begin_fetching(transfer)))
        return false;
    const auto standby = choose_standby(needs_replay);
    if (standby.node < 0) return wait_for_candidate(standby, promoted);
    const auto& next = *observed_.find(standby.node);
    if (!has_replayed_all(next) && next.facts.replay != replay_activity::paused) {
        poll(next, step_.begun);
        if (has_passed(step_.begun + promotion_timeout))
            wait_for_candidate({.reason = fmt::format("Node {} is still replaying WAL.", next.id()),
                                .next_best = next.id()},
                               {});
        return false;
    }
    if (!standby.reason.empty())
        add_log(message_level::warning,
                fmt::format("node {} is chosen as the failover candidate", standby.node),
                standby.reason);
    return proceed_with_candidate(next);
}

candidate failover_steps::choose_standby(bool needs_replay)
{
    auto standby = choose_candidate(record_, observed_, rules(), needs_replay);
    if (standby.node < 0) return standby;
    auto reason = reason_to_wait(standby.node);
    if (reason.empty()) {
        reason = missing_seals(record_, observed_, rules(), *observed_.find(standby.node));
        if (!reason.empty())
            reason += step_.seal_failure.empty()
                          ? " Let sr_check_user run ALTER SYSTEM there, or set fence_command."
                          : fmt::format(" Sealing has failed on {}.", step_.seal_failure);
    }
    if (reason.empty()) return standby;
    return {.reason = reason, .next_best = standby.node};
}

/// Returns why a safe candidate is not promoted yet; empty if it is.
std::string failover_steps::reason_to_wait(int node)
{
    if (!rules().promotes()) return "pgtorii is not configured to promote a standby.";
    if (record_.is_paused) return "Automatic failover is paused.";
    if (record_.plan.awaits_old_primary)
        return fmt::format("Node {} is being restarted.", record_.primary);
    if (!may_replace_primary())
        return fmt::format("Node {} has not failed. {}", record_.primary,
                           cause_of(condition(), *primary()));
    if (record_.is_restored && primary()->is_writable() &&
        observed_.find(node)->facts.received_lsn < record_.replicated_lsn)
        return fmt::format("Node {} lacks WAL that another standby had.", node);
    const auto& commands = record_.plan.commands_run;
    if (std::ranges::any_of(commands, [](int each) { return each >= 0; }))
        return fmt::format("failover_command did not promote a server{}.",
                           state_.promotion_failure.empty() ? "" : ": " + state_.promotion_failure);
    if (!state_.promotion_failure.empty() && !has_passed(state_.candidates[node].retry_at))
        return fmt::format("Node {} could not be promoted: {}.", node, state_.promotion_failure);
    // After a power failure hosts boot in any order, so wait for a primary that has never answered,
    // unless a standby has already been cut off from it.
    const bool is_booting = rules().failover_command.empty() && !primary()->is_detached &&
                            state_.sealing_plan != record_.plan.event &&
                            primary()->progress.answered_at == clock::time_point{};
    if (is_booting && !has_passed(observed_.started + rules().startup_grace))
        return fmt::format("Node {} has not responded since pgtorii started, and "
                           "failover_startup_grace has not expired.",
                           record_.primary);
    return {};
}

// Continues with the node that an administrator has named in pcp_promote_node.
bool failover_steps::choose_named()
{
    const auto* const next = observed_.find(state_.named->request.node);
    if (!next || !next->answers) {
        answer(not_promotable(fmt::format("node {} went down", state_.named->request.node)));
        return true;
    }
    if (observed_.manager && !(next == observed_.managers_leader() && next->is_writable())) {
        record_.plan.candidate = next->id();
        enter(plan_step::delegating);
        return true;
    }
    if (next->id() == record_.primary && condition() == primary_condition::fit) {
        answer(std::nullopt);
        return cancel_plan("an administrator chose the old primary");
    }
    if (next->is_writable()) return adopt(*next);
    // Refuse the promotion, because the administrator has not been warned of this data loss.
    if (const auto loss = loss_with(record_, observed_, *next);
        !state_.named->is_forced && !loss.proof.risk.empty()) {
        answer(not_promotable(loss.proof.risk));
        return true;
    }
    return !begin_sealing() && proceed_with_candidate(*next);
}

bool failover_steps::wait_for_candidate(const candidate& standby, const candidate& promoted)
{
    auto& commands = record_.plan.commands_run;
    const auto* const old = primary();
    const bool has_none = choose_candidate(record_, observed_, rules(), false).node < 0;
    if (has_none && commands.empty() && may_replace_primary() &&
        !rules().failover_command.empty()) {
        // As in Pgpool-II, the script learns of the loss with %m = -1.
        run_command("failover_command", rules().failover_command, old->id(), -1,
                    main_node(old->id()), true);
        commands.push_back(-1);
    }
    const auto* const best = observed_.find(standby.next_best);
    const auto* const other = observed_.find(promoted.next_best);
    const bool prefers_promoted = other && !(best && is_current_standby(record_, *best)) &&
                                  (!best || other->facts.timeline > record_.timeline);
    int named = prefers_promoted ? promoted.next_best : standby.next_best;
    if (old && old->is_writable() &&
        (named < 0 || (!other && condition() == primary_condition::fenced)))
        named = old->id();
    if (condition() == primary_condition::contested) named = promoted.next_best;
    auto detail = promoted.reason.empty() ? standby.reason : promoted.reason + " " + standby.reason;
    if (old && old->answers && is_foreign(record_, old->facts))
        detail +=
            fmt::format(" Node {} belongs to another cluster; if all servers were "
                        "reinitialized or upgraded, start all of them, or start pgtorii with -D.",
                        old->id());
    auto hint = hint_to_promote(named);
    if (record_.is_restored && old && old->is_writable()) {
        detail = fmt::format("Node {} has come back with less WAL than its standbys had. {}",
                             old->id(), detail);
        if (named != old->id())
            hint += fmt::format(" If it was restored on purpose, run pcp_promote_node -n {}.",
                                old->id());
    }
    const auto refusing = std::ranges::find_if(observed_.servers, [](const server_evidence& each) {
        return each.is_refusing && !each.is_closed;
    });
    if (refusing != observed_.servers.end()) {
        detail += fmt::format(" Node {} rejects sr_check_user: {}.", refusing->id(),
                              refusing->rejection && !refusing->rejection->message.empty()
                                  ? fmt::format("{} ({})", refusing->rejection->message,
                                                refusing->rejection->sqlstate)
                                  : refusing->cause);
        hint = "Correct the login of sr_check_user, and reload. " + hint;
    }
    if (!record_.sync.externals.empty() && rules().promotes() && rules().requires_proof())
        hint += " If a listed name is that of a backend, set its backend_application_nameN. To "
                "fail over without a proof, set failover_synchronous_guard = off.";
    if (record_.is_paused) hint += " To allow automatic failover again, run pcp_resume_failover.";
    block(plan_event(), "no standby can be promoted", detail, hint);
    return false;
}

}  // namespace pgtorii::ha
