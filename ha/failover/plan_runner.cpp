#include "ha/failover/plan_runner.hpp"

#include "ha/failover/plan_steps.hpp"
#include "ha/record/owned_setting.hpp"
#include "ha/record/replication.hpp"

#include <algorithm>
#include <fmt/format.h>

namespace pgtorii::ha {
namespace {

using config::message_level;

const char* name_of(plan_step step)
{
    constexpr const char* names[] = {"idle",    "checking",    "leaving",   "delegating",
                                     "closing", "catching up", "gathering", "choosing",
                                     "fencing", "promoting"};
    return names[static_cast<int>(step)];
}

}  // namespace

bool is_plan_running(const cluster_record& record)
{
    return std::ranges::any_of(record.events, [&](const failover_record& each) {
        return each.number == record.plan.event && each.outcome == failover_record::in_progress;
    });
}

/// Resumes the work that the previous process or leader left unfinished.
void plan_runner::resume()
{
    const auto& plan = record_.plan;
    if (record_.is_paused)
        add_log(config::message_level::warning, "automatic failover is paused", {},
                "Run pcp_resume_failover to resume it.");
    for (auto& event : record_.events) {
        if (event.is_open_pause()) continue;
        if (event.outcome == failover_record::in_progress && event.number != plan.event)
            event.outcome = "interrupted";
        if (event.is_open()) event.hint.clear();  // so that this process logs the warning too
    }
    if (!plan.is_active() || plan.step == plan_step::promoting || plan.is_restarting()) return;
    if (plan.is_switchover)
        cancel_plan("pgtorii was restarted, or the watchdog leader has changed");
    else
        enter(plan_step::closing);
}

bool plan_runner::on_result(const running_order& ended)
{
    if (std::erase(step_.awaited, ended.order.id) == 0) return false;
    if (ended.order.what == failover_order::kind::check_demotion)
        state_.demotion_conninfo = ended.result->conninfo;
    if (ended.order.what == failover_order::kind::seal) note_seal(ended.order.node, *ended.result);
    if (!step_.result || step_.result->is_done) step_.result = ended.result;
    step_.ended = when_.now;
    return true;
}

// Records whether a standby was sealed: cut off from the old primary.
void plan_runner::note_seal(int node, const order_result& result)
{
    if (result.is_done && result.has_archive) state_.archive_readers.insert(node);
    if (result.is_done)
        step_.sealed[node] = result.had_no_effect ? seal_state::has_no_sender : seal_state::sealed;
    else if (std::exchange(step_.seal_failure, result.cause) != result.cause)
        add_log(message_level::warning, fmt::format("could not seal node {}", node), result.cause);
}

void plan_runner::update()
{
    expire_restart();
    while (advance()) {
    }
    if (record_.plan.is_restarting() || !primary() || !primary()->is_writable()) return;
    for (auto& each : state_.candidates) each.second.last_commit_lsn = 0;
}

/// Returns the probe results that the current step may use. A candidate is judged only by probes of
/// this step, and not while a script rebuilds it. A seal (which keeps a standby from streaming)
/// from an earlier step does not count, because its removal may still be under way.
cluster_evidence plan_runner::evidence_for_step() const
{
    if (record_.plan.step == plan_step::checking) return evidence_since(step_.begun);
    if (record_.plan.step != plan_step::choosing) return observed_;
    auto recent = evidence_since(step_.settled());
    for (auto& each : recent.servers) {
        if (each.is_standby() && is_busy(each.id(), "follow_primary_command")) each.answers = false;
        const auto found = step_.sealed.find(each.id());
        const auto state = found == step_.sealed.end() ? seal_state::ordered : found->second;
        if (state == seal_state::has_no_sender) each.facts.seal = step_.seal;
        if (state == seal_state::ordered || !each.facts.seal.starts_with(step_.seal))
            each.facts.seal.clear();
    }
    return recent;
}

bool plan_runner::advance()
{
    const auto& plan = record_.plan;
    // Cancel a switchover if either server fails, but only until the candidate has caught up. After
    // that the old primary is not needed, and fence_command may stop it.
    if (plan.is_switchover && plan.step < plan_step::fencing &&
        plan.step != plan_step::delegating) {
        if (condition() != primary_condition::fit) return cancel_plan("the primary went down");
        if (!planned_candidate() || planned_candidate()->is_lost ||
            !planned_candidate()->facts.in_recovery)
            return cancel_plan(fmt::format("node {} went down", plan.candidate));
    }
    if (!plan.is_active()) return failover_steps{*this, observed_}.begin_if_lost();
    for (const auto& each : observed_.servers) {
        if (each.facts.seal.starts_with(fmt::format("{}.", plan.event)))
            state_.sealing_plan = plan.event;
    }
    const auto observed = evidence_for_step();
    failover_steps failover{*this, observed};
    switchover_steps switchover{*this, observed};
    promotion_steps promotion{*this, observed};
    switch (plan.step) {
    case plan_step::checking: return switchover.check();
    case plan_step::leaving: return switchover.leave();
    case plan_step::delegating: return switchover.delegate();
    case plan_step::closing: return failover.close();
    case plan_step::catching_up: return switchover.catch_up();
    case plan_step::gathering: return switchover.gather();
    case plan_step::choosing: return end_if_primary_is_back() || failover.choose();
    case plan_step::fencing: return plan.restarts ? switchover.restart() : promotion.fence();
    case plan_step::none:
    case plan_step::promoting: break;
    }
    return promotion.promote();
}

void plan_runner::begin(plan_step first, bool is_switchover, std::string cause)
{
    if (rules().promotes())
        add_log(message_level::log,
                fmt::format("=== Starting degeneration. shutdown host {} ===",
                            address_of(record_.primary)),
                cause);
    const auto* const kind = is_switchover        ? "switchover"
                             : rules().promotes() ? "failover"
                                                  : "primary lost";
    auto& event = add_event(kind, record_.primary, std::move(cause));
    if (!is_switchover) add_detection(event);
    record_.plan = {.step = first, .is_switchover = is_switchover, .event = event.number};
    if (record_.lsn != 0) record_.lsn = known_end_of_wal(record_, observed_);
    state_.plan_begun = when_.now;
    step_ = {.begun = when_.now};
    state_.fencing = fence_state::due;
}

void plan_runner::enter(plan_step next)
{
    auto& event = plan_event();
    const std::string name =
        record_.plan.is_restarting() ? "restarting" : name_of(record_.plan.step);
    auto phase = std::ranges::find(event.phases, name, &failover_record::phase::name);
    if (phase == event.phases.end()) phase = event.phases.insert(phase, {.name = name});
    phase->length += std::chrono::duration_cast<std::chrono::milliseconds>(when_.now - step_.begun);
    event.outcome = failover_record::in_progress;
    event.hint.clear();
    record_.plan.step = next;
    step_ = {.begun = when_.now};
}

void plan_runner::await(failover_order order)
{
    step_.result.reset();
    step_.awaited.push_back(issue(std::move(order)));
}

/// Runs a script, and makes the current step wait for it. Returns true if a reload has removed the
/// command, which counts as its success.
bool plan_runner::await_command(std::string parameter, const std::string& command)
{
    const auto order = run_command(std::move(parameter), command, record_.primary,
                                   record_.plan.candidate, main_node(record_.primary), false);
    step_.result.reset();
    if (order == 0)
        step_.result = {.is_done = true};
    else
        step_.awaited.push_back(order);
    return order == 0;
}

/// Returns the running failover's or switchover's entry in the event history. Creates it if an
/// older state file had none.
failover_record& plan_runner::plan_event()
{
    if (auto* const found = find_event(record_.plan.event)) return *found;
    auto& added =
        add_event("failover", record_.primary, "It was in progress when pgtorii stopped.");
    record_.plan.event = added.number;
    return added;
}

/// Returns the time of the earliest sign that the primary had failed.
clock::time_point plan_runner::failed_at() const
{
    const auto begun = record_.plan.is_active() ? state_.plan_begun : when_.now;
    const auto failing = primary() ? primary()->progress.failing_since : begun;
    return failing == clock::time_point{} ? begun : std::min(begun, failing);
}

/// Returns true if an automatic failover is allowed. A primary that is only in recovery or fenced
/// is not replaced, because an administrator or a cluster manager may be in the middle of a
/// switchover.
bool plan_runner::may_replace_primary() const
{
    if (!rules().promotes() || record_.is_paused || !record_.has_history || !primary() ||
        primary()->config.disallow_failover)
        return false;
    const auto found = condition();
    return found == primary_condition::down || found == primary_condition::detached ||
           found == primary_condition::other_history || primary()->is_restart_overdue;
}

bool plan_runner::end_if_primary_is_back()
{
    if (state_.named) return false;
    if (!record_.has_history) return cancel_plan("no primary is known");
    if (condition() != primary_condition::fit || !primary()->answers || primary()->has_failed ||
        primary()->is_restart_overdue || !is_fresh(*primary(), step_.begun))
        return false;
    const bool has_run_command = !record_.plan.commands_run.empty();
    cancel_plan("the primary is available again");
    if (has_run_command) nodes_.fail_back(record_.primary);
    return true;
}

/// Whether this is the recorded primary, in recovery because of a switchover.
bool plan_runner::is_demoted(const server_evidence& server) const
{
    return server.id() == record_.primary && record_.node(server.id()).has_standby_signal &&
           server.is_standby() && !is_foreign(record_, server.facts);
}

/// Returns false while the server replays its own WAL, or if its data directory was replaced.
bool plan_runner::has_all_wal(const server_evidence& demoted) const
{
    auto needed = std::max(record_.replicated_lsn, record_.sync.confirmed_lsn);
    for (const auto& each : observed_.servers) {
        if (is_current_standby(record_, each)) needed = std::max(needed, each.facts.lsn);
    }
    return is_position_known(demoted) && demoted.facts.received_lsn >= needed;
}

/// Adopts Patroni's leader as the primary as soon as it is writable.
void plan_runner::follow_manager()
{
    const auto* const leader = observed_.managers_leader();
    if (!leader) return;
    const bool is_recorded = record_.has_history && leader->id() == record_.primary;
    if (is_recorded && condition() != primary_condition::other_history) return;
    poll(*leader, state_.plan_begun);
    if (!leader->is_writable() || leader->is_lost) return;
    // Check the system identifier: Patroni lists a dead leader until its lease ends, and another
    // cluster may reuse the address before that.
    const auto reported = observed_.manager->system_identifier;
    const auto expected = reported != 0 ? reported : record_.system_identifier;
    if (leader->config.is_discovered && leader->facts.system_identifier != expected) return;
    if (!record_.has_history) {
        // pgtorii forgets a discovered primary when it restarts, so only probes of all servers can
        // show that Patroni's report is stale.
        if (config_.discovers() && (!observed_.is_complete || successor_of(*leader, observed_)))
            return;
        return tracking_.start_history(*leader);
    }
    if (follow_new_address(*leader)) return;
    // A partitioned Patroni member may report a former leader. The report is current if Patroni has
    // rewound the recorded primary to follow that leader.
    const bool is_older =
        !is_foreign(record_, leader->facts) && leader->facts.timeline < record_.timeline;
    if (is_older && !(primary() && streams_from(record_, observed_, *primary(), *leader))) return;
    if (!record_.plan.is_active())
        begin(plan_step::choosing, false, "Patroni reports a different leader.");
    adopt(*leader);
}

/// Handles a discovered Patroni leader that has only changed its address: it gets a new node ID,
/// but this is no failover. As after any restart, check_restart() notices lost WAL.
bool plan_runner::follow_new_address(const server_evidence& leader)
{
    const auto* const old = primary();
    if (!old || old == &leader || !old->config.is_discovered || record_.plan.is_switchover ||
        old->config.application_name != leader.config.application_name ||
        is_foreign(record_, leader.facts) || leader.facts.timeline != record_.timeline)
        return false;
    if (record_.plan.is_active()) cancel_plan("the primary has a new address");
    ++record_.epoch;
    record_.primary = leader.id();
    record_.edit(leader.id()).history = node_history::current;
    nodes_.set_state(leader.id(), node_state::serving);
    nodes_.set_state(old->id(), node_state::former_primary);
    tracking_.check_restart();
    return true;
}

bool plan_runner::proceed_with_candidate(const server_evidence& next)
{
    auto& plan = record_.plan;
    plan.candidate = next.id();
    plan.is_prepared = false;
    plan.standby_names.clear();
    enter(plan_step::fencing);
    if (!rules().fence_command.empty() && primary() && state_.fencing == fence_state::due &&
        !is_demoted(*primary()))
        return true;
    enter(plan_step::promoting);
    ++record_.epoch;
    plan.candidate_start = next.facts.start_time;
    report_loss(next);
    if (const auto* const sender = sender_of(record_, observed_, next);
        sender && sender->is_standby() && sender != primary() && &next != primary()) {
        add_log(
            message_level::warning,
            fmt::format("node {} stops streaming from the standby node {}", next.id(),
                        sender->id()),
            {},
            fmt::format("Drop its replication slot on node {}, if it has one: it would retain WAL.",
                        sender->id()));
    }
    plan.loss = plan_event().detail;
    return true;
}

bool plan_runner::adopt(const server_evidence& server)
{
    const bool has_run_command =
        !record_.plan.commands_run.empty() || record_.plan.step == plan_step::promoting;
    if (!has_run_command && !state_.named && server.id() != record_.primary &&
        may_replace_primary())
        run_command("failover_command", rules().failover_command, record_.primary, server.id(),
                    main_node(record_.primary), true);
    ++record_.epoch;
    report_loss(server);
    record_.plan.loss = plan_event().detail;
    return finish(server);
}

bool plan_runner::finish(const server_evidence& server)
{
    const int old = record_.primary;
    const bool follows = record_.plan.restarts && record_.plan.candidate == server.id();
    const bool is_planned =
        record_.plan.step == plan_step::promoting && record_.plan.candidate == server.id();
    const auto standby_names = is_planned ? record_.plan.standby_names : "";
    enter(plan_step::none);
    auto& event = plan_event();
    event.outcome = "done";
    event.new_primary = server.id();
    event.detail = std::exchange(record_.plan, {}).loss;
    state_.promotion_failure.clear();
    state_.candidates.clear();
    tracking_.set_primary(server);
    if (record_.sync.is_owned && !standby_names.empty())
        replace_sync_record(record_, observed_, standby_names,
                            server.facts.fork_lsn != 0 ? server.facts.fork_lsn : server.facts.lsn);
    if (follows && old >= 0) record_.edit(old).needs_follow_command = false;
    if (state_.named && state_.named->request.node != server.id())
        answer(not_promotable(fmt::format("node {} has become the primary", server.id())));
    answer(std::nullopt);
    out_.wake_at = when_.now;
    if (rules().has_manager) return false;
    add_log(message_level::log, fmt::format("failover: set new primary node: {}", server.id()));
    add_log(message_level::log, fmt::format("failover: set new main node: {}", main_node()));
    add_log(message_level::log,
            fmt::format("=== Failover done. shutdown host {} ===", address_of(old)));
    if (rules().follow_primary_command.empty() && old >= 0 && old != server.id() && !follows) {
        add_log(message_level::log, fmt::format("node {} stays down until it is a standby", old),
                {},
                fmt::format("Stop it, and run pcp_recovery_node {}, or pgtorii rejoin on its host.",
                            old));
    }
    return false;  // stop here: the probe results predate the change of primary
}

/// Cancels the failover or switchover. standby_upkeep then undoes its changes on the servers.
bool plan_runner::cancel_plan(const std::string& why)
{
    enter(plan_step::none);
    auto& event = plan_event();
    event.outcome = why;
    event.new_primary = -1;
    event.lost_bytes = 0;
    if (!record_.plan.loss.empty()) event.detail.clear();
    if (rules().promotes() || record_.plan.is_switchover)
        add_log(message_level::log,
                fmt::format("{} of node {} was canceled", event.kind, record_.primary), why);
    record_.plan = {};
    state_.promotion_failure.clear();
    answer(not_promotable(why));
    out_.wake_at = when_.now;
    return true;
}

}  // namespace pgtorii::ha
