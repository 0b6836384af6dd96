// A switchover with restart_command: the old primary becomes a standby before the promotion.
//
// Its shutdown checkpoint is then part of the new primary's history, so it needs no pg_rewind. From
// the restart on, the only way back is to promote the old primary again.

#include "ha/failover/plan_steps.hpp"

#include "ha/record/replication.hpp"
#include "ha/record/standby_names.hpp"
#include "ha/record/synchronous.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <functional>

namespace pgtorii::ha {
namespace {

// The time for the old primary to stop accepting connections. Like the next two timeouts, it runs
// from the start of restart_command.
constexpr std::chrono::seconds shutdown_begin_timeout{10};
/// The time for the old primary to run again. Clients wait 30 s by default.
constexpr std::chrono::seconds restart_timeout{20};
/// Replaces restart_timeout while the server reports that it is shutting down or starting up.
constexpr std::chrono::seconds slow_restart_timeout{60};

/// The time for replication to resume after the restart. A standby reconnects within
/// wal_retrieve_retry_interval, 5 s by default.
constexpr std::chrono::seconds reconnect_timeout{12};

}  // namespace

/// Returns the application_name that the primary will have as a standby; empty if it is not known.
std::string switchover_steps::name_after_demotion() const
{
    const auto& configured = primary()->config.application_name;
    const auto name = standby_name_of(record_, *primary());
    if (name.empty()) return unused_listed_name(record_, observed_, *primary());
    return name == normalized_name(configured) ? configured : name;
}

/// Returns why the primary could not follow the candidate; empty if the probes show no reason.
std::string switchover_steps::objection_to_demotion() const
{
    for (const auto* each : {primary(), planned_candidate()}) {
        if (!each->facts.may_alter_system)
            return fmt::format("restart_command requires a superuser as sr_check_user, and "
                               "allow_alter_system, on node {}",
                               each->id());
    }
    if (!std::ranges::equal(primary()->facts.hot_standby_settings,
                            planned_candidate()->facts.hot_standby_settings,
                            std::greater_equal<>{}))
        return fmt::format("node {} could not be a standby of node {}: its max_connections or a "
                           "similar setting is lower",
                           record_.primary, record_.plan.candidate);
    return {};
}

bool switchover_steps::begin_demotion()
{
    enter(plan_step::fencing);
    record_.edit(record_.primary).has_standby_signal = true;
    add_log(config::message_level::log, fmt::format("restarting node {} as a standby of node {}",
                                                    record_.primary, record_.plan.candidate));
    await({.what = failover_order::kind::demote,
           .node = record_.primary,
           .other = record_.plan.candidate,
           .conninfo = state_.demotion_conninfo});
    return true;
}

/// Runs restart_command on the old primary. A probe, not the result of the command, shows whether
/// the server was restarted. A new process or leader that resumes this step does not run the
/// command, which may still be running elsewhere.
bool switchover_steps::restart()
{
    if (!primary()) return cancel_plan("the primary is no longer configured");
    const auto& old = *primary();
    if (step_.attempt_count == 0 && !step_.awaited.empty()) return false;
    if (step_.attempt_count == 0 && step_.result) {
        if (!step_.result->is_done) return cancel_plan(std::string{step_.result->cause});
        if (!planned_candidate() || !planned_candidate()->is_standby())
            return cancel_plan(fmt::format("node {} went down", record_.plan.candidate));
        enter(plan_step::fencing);
        step_.attempt_count = 1;
        await_command("restart_command", rules().restart_command);
    }
    poll(old, std::max(step_.begun, step_.ended));
    if (is_demoted(old) && is_position_known(old)) return await_shutdown_checkpoint(old);
    return await_restart(old);
}

bool switchover_steps::await_restart(const server_evidence& old)
{
    const bool has_failed = step_.result && !step_.result->is_done && is_fresh(old, step_.ended);
    const auto cause =
        has_failed ? "restart_command has failed: " + step_.result->cause
                   : fmt::format("restart_command has not restarted node {} as a standby in time",
                                 old.id());
    if (old.is_writable()) {
        if (!has_failed && !has_passed(step_.begun + shutdown_begin_timeout)) return false;
        issue({.what = failover_order::kind::stop_restart, .node = old.id()});
        return cancel_plan(cause);
    }
    const auto limit = old.is_closed || old.is_standby() ? slow_restart_timeout : restart_timeout;
    if (!(has_failed && old.is_absent) && !has_passed(step_.begun + limit)) return false;
    if (planned_candidate() && !is_fresh(*planned_candidate(), when_.now - probe_timeout) &&
        !has_passed(step_.begun + limit + probe_timeout))
        return false;
    if (!is_candidate_ready()) return cancel_plan(cause);
    // The candidate has every commit, so this goes on as a switchover without restart_command.
    auto& event = add_event("script", old.id(), "restart_command was run.");
    event.outcome = cause;
    event.hint = fmt::format(
        "Start node {}. If it does not stream then, stop it and run pgtorii rejoin.", old.id());
    const auto message = fmt::format("the switchover continues without node {}", old.id());
    add_log(config::message_level::warning, message, cause, event.hint);
    if (!synchronous_objection(false).empty())
        answer(refusal{
            .message = message,
            .detail = fmt::format("{}; commits on node {} will wait until node {} streams from it",
                                  cause, record_.plan.candidate, old.id())});
    enter(plan_step::fencing);
    record_.plan.restarts = false;
    return proceed_with_candidate(*planned_candidate());
}

/// Waits until the candidate has received the old primary's shutdown checkpoint. Runs once the old
/// primary is a standby and has replayed all its WAL.
bool switchover_steps::await_shutdown_checkpoint(const server_evidence& old)
{
    if (!step_.demoted_at) step_.demoted_at = when_.now;
    const auto since = *step_.demoted_at;
    const auto* const next = planned_candidate();
    if (!next || (next->is_lost && !next->answers) || next->is_writable())
        return cancel_plan(
            fmt::format("node {} is no longer available as a standby", record_.plan.candidate));
    poll(*next, since);
    std::string problem;
    if (!is_fresh(*next, since) || !is_candidate_ready() ||
        next->facts.received_lsn < old.facts.lsn)
        problem = fmt::format("node {} did not receive the shutdown checkpoint of node {}",
                              next->id(), old.id());
    else if (!old.facts.is_receiving && !synchronous_objection(false).empty())
        problem =
            fmt::format("node {} does not stream from node {}, which could not commit without it",
                        old.id(), next->id());
    if (!problem.empty()) return has_passed(since + reconnect_timeout) && cancel_plan(problem);
    return proceed_with_candidate(*next);
}

bool switchover_steps::is_candidate_ready() const
{
    const auto* const next = planned_candidate();
    return next && is_current_standby(record_, *next) && !next->is_lost &&
           next->facts.received_lsn >= record_.plan.end_lsn;
}

}  // namespace pgtorii::ha
