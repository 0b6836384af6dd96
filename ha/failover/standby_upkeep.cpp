#include "ha/failover/standby_upkeep.hpp"

#include "ha/record/replication.hpp"
#include "ha/record/standby_names.hpp"
#include "ha/record/synchronous.hpp"

#include <algorithm>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;
using config::message_level;

/// Within this time, a cascaded standby follows its sender to the new timeline, and a sender
/// reconnects to a restarted primary.
constexpr clock::duration cascade_timeout = 7s;
/// Limits the attempts to undo the repointing of a standby, because the candidate of the canceled
/// switchover and its slots may be permanently gone.
constexpr int restore_count_max = 5;

}  // namespace

void standby_upkeep::update()
{
    if (!record_.plan.is_active() && std::exchange(state_.epoch, record_.epoch) != record_.epoch)
        state_.nodes.clear();
    std::erase_if(state_.conninfos, [this](const auto& each) {
        return std::ranges::count(record_.moved, each.first, &moved_standby::node) == 0;
    });
    undo_demotions();
    undo_changes();
    if (rules().is_managed && !record_.plan.is_active() && condition() == primary_condition::fit) {
        remove_seals();
        repair_cascades();
        repoint_standbys();
    }
    run_follow_commands();
}

void standby_upkeep::on_result(const running_order& ended, bool was_awaited)
{
    if (ended.order.what == failover_order::kind::follow && !ended.result->conninfo.empty())
        state_.conninfos[ended.order.node] = ended.result->conninfo;
    if (!was_awaited) end_order(ended);
}

bool standby_upkeep::is_undoing() const
{
    using enum failover_order::kind;
    return is_running(unfence) || is_running(restore) || is_running(undo_demotion);
}

/// Removes a standby.signal that a switchover has left on a writable server. Otherwise the restart
/// after one crashed backend would turn that server into a standby.
void standby_upkeep::undo_demotions()
{
    if (record_.plan.is_restarting()) return;
    for (const auto& each : observed_.servers) {
        if (!record_.node(each.id()).has_standby_signal) continue;
        if (each.is_standby() && each.id() != record_.primary)
            record_.edit(each.id()).has_standby_signal = false;
        else if (each.is_writable() && may_retry(each))
            issue({.what = failover_order::kind::undo_demotion, .node = each.id()});
    }
}

std::vector<std::string> standby_upkeep::slots_of(int standby, int node) const
{
    std::vector<std::string> names;
    for (const auto& each : record_.slots) {
        if (each.standby == standby && each.node == node && !each.name.empty())
            names.push_back(each.name);
    }
    return names;
}

bool standby_upkeep::may_retry(const server_evidence& server)
{
    const auto retry_at = state_.nodes[server.id()].retry_at;
    return !is_busy(server.id()) && has_passed(retry_at) && is_fresh(server, retry_at) &&
           server.answers;
}

void standby_upkeep::undo_changes()
{
    using enum failover_order::kind;
    const bool is_idle = record_.has_history && !record_.plan.holds_clients();
    for (const auto& each : observed_.servers) {
        // pg_basebackup or pg_rewind may have copied the read-only setting of a fenced primary to
        // this server, so remove it here too.
        const auto fenced = each.facts.fenced_timeline;
        const bool is_left_over = fenced != 0 && each.facts.may_alter_system &&
                                  (each.facts.in_recovery || fenced != each.facts.timeline);
        const bool is_own = record_.is_fenced && each.id() == record_.primary;
        if (!is_idle || !(is_own || is_left_over) || !may_retry(each)) continue;
        if (is_own && fenced == 0 && std::exchange(state_.nodes[each.id()].is_unfenced, false))
            record_.is_fenced = false;
        else
            issue({.what = unfence, .node = each.id()});
    }
    std::erase_if(record_.moved, [this](const auto& each) { return !observed_.find(each.node); });
    for (const auto& each : record_.moved) {
        // slot_upkeep drops the slots on a candidate that is down.
        const auto* const holder = observed_.find(each.candidate);
        if (is_idle && may_retry(*observed_.find(each.node)))
            issue({.what = restore,
                   .node = each.node,
                   .other = each.candidate,
                   .text = each.host,
                   .port = each.port,
                   .names = holder && holder->answers ? slots_of(each.node, each.candidate)
                                                      : std::vector<std::string>{},
                   .conninfo = state_.conninfos[each.node]});
    }
}

/// Lets the standbys that a failover has cut off ("sealed") stream again if the primary has not
/// changed. Otherwise repoint_standbys() handles them.
void standby_upkeep::remove_seals()
{
    for (const auto& each : observed_.servers) {
        const auto& node = record_.node(each.id());
        const bool stays = &each == primary() || (each.is_standby() && !node.needs_repointing &&
                                                  !node.needs_follow_command);
        if (!each.facts.seal.empty() && stays && !is_foreign(record_, each.facts) &&
            may_retry(each))
            issue({.what = failover_order::kind::unseal,
                   .node = each.id(),
                   .other = record_.primary,
                   .prefers_file = !rules().moves_standbys()});
    }
}

/// If the primary lacks synchronous standbys, makes cascaded standbys whose upstream has failed
/// or stalled stream from the primary.
void standby_upkeep::repair_cascades()
{
    const bool is_needed =
        record_.sync.is_owned && record_.sync.count < rules().synchronous_node_count;
    if (!rules().moves_standbys()) return;
    const auto listed = parse_standby_names(primary()->facts.synchronous_names.value_or(""));
    for (const auto& each : observed_.servers) {
        if (!is_current_standby(record_, each)) continue;
        auto& entry = state_.nodes[each.id()];
        if (const auto* const sender = sender_of(record_, observed_, each))
            entry.sender = sender->id();
        const auto* const upstream = observed_.find(entry.sender);
        if (!upstream) continue;
        const bool is_lost = upstream != primary() && upstream->has_failed &&
                             (is_needed || lacks_synchronous_standbys(primary()->facts));
        const bool may_confirm =
            record_.sync.is_owned || listed.matches(standby_name_of(record_, each));
        if ((is_sender_stalled(entry, *upstream) && may_confirm) || is_lost)
            record_.edit(each.id()).needs_repointing = true;
    }
}

/// Whether commits wait while the standby's sender runs but does not stream, and for longer than it
/// takes to reconnect after a restart of the primary.
bool standby_upkeep::is_sender_stalled(node_entry& standby, const server_evidence& sender)
{
    auto& since = standby.sender_stalled_at;
    if (!sender.is_standby() || sender.facts.is_receiving ||
        !lacks_synchronous_standbys(primary()->facts)) {
        since.reset();
        return false;
    }
    if (!since) since = sender.progress.answered_at;
    return sender.progress.answered_at >=
           std::max(*since, primary()->progress.returned_at) + cascade_timeout;
}

/// Points standbys at a new primary. A standby that has followed it once is not changed again. If a
/// script is responsible, only the standbys that it has left sealed (cut off from any upstream) are
/// repointed.
void standby_upkeep::repoint_standbys()
{
    const bool commits_wait = lacks_synchronous_standbys(primary()->facts);
    for (const auto& each : observed_.servers) {
        const int id = each.id();
        const auto& node = record_.node(id);
        const bool is_sealed = !each.facts.seal.empty();
        if (!node.needs_repointing || node.needs_follow_command ||
            (node.state == node_state::detached && !is_sealed) || !each.is_standby() ||
            is_foreign(record_, each.facts) || each.facts.timeline > record_.timeline)
            continue;
        const auto* const sender = sender_of(record_, observed_, each);
        // A standby that was down during a switchover streams from the demoted primary. That is not
        // a deliberate cascade.
        const bool is_cascaded = sender && sender->is_standby() &&
                                 sender->id() != record_.previous_primary && !commits_wait;
        const bool is_ours = rules().moves_standbys() ||
                             (is_sealed && !is_busy(record_.previous_primary, "failover_command") &&
                              is_fresh(each, changed_at(id)));
        if (streams_from(record_, observed_, each, *primary()) &&
            (is_cascaded || !sender || sender == primary())) {
            if (each.progress.has_same_receiver) finish_repointing(each);
            poll(each, changed_at(id));
        } else if (is_ours && (!is_cascaded || has_passed(changed_at(id) + cascade_timeout)) &&
                   may_retry(each)) {
            issue({.what = failover_order::kind::follow,
                   .node = id,
                   .other = record_.primary,
                   .prefers_file = !rules().moves_standbys(),
                   .ends_conflicts = commits_wait && node.sync == sync_role::member});
        }
    }
}

/// A standby may begin to stream by itself while a follow action runs, which can still seal it and
/// guard its archive. So only a probe that begins after that action has ended counts.
void standby_upkeep::finish_repointing(const server_evidence& standby)
{
    auto& due = state_.nodes[standby.id()].finish_repointing_at;
    if (is_busy(standby.id()) || !has_passed(due) || !is_fresh(standby, due)) return;
    if (!standby.facts.may_alter_system) {
        record_.edit(standby.id()).needs_repointing = false;
    } else {
        due = when_.now + cascade_timeout;
        issue({.what = failover_order::kind::end_follow,
               .node = standby.id(),
               .other = record_.primary});
    }
}

/// Runs follow_primary_command for every other node, one at a time in ID order, as in Pgpool-II.
void standby_upkeep::run_follow_commands()
{
    if (record_.plan.holds_clients() || condition() != primary_condition::fit ||
        is_busy(record_.primary) ||  // a script would copy its still disabled primary_conninfo
        is_busy(-1, "follow_primary_command") ||
        is_busy(record_.previous_primary, "failover_command"))
        return;
    for (int id = 0; id < std::ssize(record_.nodes); ++id) {
        if (!record_.node(id).needs_follow_command) continue;
        if (observed_.find(id) &&
            run_command("follow_primary_command", rules().follow_primary_command, id,
                        record_.primary, record_.previous_primary, true) != 0)
            return;
        record_.edit(id).needs_follow_command = false;
    }
}

void standby_upkeep::end_command(const running_order& ended)
{
    const auto& order = ended.order;
    const auto& result = *ended.result;
    if (ended.parameter == "follow_primary_command" && order.other == record_.primary)
        record_.edit(order.node).needs_follow_command = false;
    changed_at(order.node) = when_.now;
    for (const auto& each : observed_.servers) is_fresh(each, when_.now);
    auto* event = find_event(ended.event);
    if (!event && !result.is_done)
        event = &add_event("script", order.node, ended.parameter + " was run.");
    if (event)
        event->outcome = result.is_done
                             ? "done"
                             : fmt::format("{} has failed: {}", ended.parameter, result.cause);
}

/// Handles the result of an action on a server that no failover or switchover step waits for.
void standby_upkeep::end_order(const running_order& ended)
{
    using enum failover_order::kind;
    const auto& order = ended.order;
    const auto& result = *ended.result;
    if (order.what == command) return end_command(ended);
    if (order.what == guard_archive && !result.is_done)
        add_log(
            message_level::warning,
            fmt::format("could not keep node {} from restoring the old primary's WAL", order.node),
            result.cause, "If it diverges, use pgtorii rejoin or pcp_recovery_node.");
    if (order.what == follow) state_.nodes[order.node].finish_repointing_at = when_.now;
    if (order.what == end_follow && order.other == record_.primary && result.is_done) {
        if (is_busy(order.node))  // a follow action may have begun meanwhile
            state_.nodes[order.node].finish_repointing_at = when_.now;
        else
            record_.edit(order.node).needs_repointing = false;
    }
    if (order.what != follow && order.what != restore && order.what != unseal &&
        order.what != unfence && order.what != undo_demotion)
        return;
    if (order.what == follow && order.other != record_.primary) {  // from a canceled promotion
        state_.nodes[order.node].retry_at = when_.now;  // requires a new probe of its LSN
        return;
    }
    auto& times = state_.nodes[order.node];
    if (result.had_no_effect) {  // primary_conninfo has changed meanwhile: probe, then retry
        times.retry_at = when_.now + 1s;
        return;
    }
    times.failure_count = result.is_done ? 0 : times.failure_count + 1;
    times.retry_at =
        when_.now + (result.is_done ? 0s : 1s * (1 << std::min(times.failure_count - 1, 5)));
    if (order.what == undo_demotion && result.is_done)
        record_.edit(order.node).has_standby_signal = false;
    if (order.what == unfence) times.is_unfenced = result.is_done && order.node == record_.primary;
    if (order.what == restore && (result.is_done || times.failure_count >= restore_count_max))
        std::erase_if(record_.moved, [&](const auto& each) { return each.node == order.node; });
    if (order.what == follow && result.is_done) {
        changed_at(order.node) = when_.now;
        times.retry_at += cascade_timeout;
        add_log(message_level::log,
                fmt::format("node {} follows node {}", order.node, order.other));
    }
    if (order.what == unseal && result.is_done) {
        times.retry_at += 1s;
        if (order.node != order.other)
            add_log(message_level::log, fmt::format("node {} is no longer sealed", order.node));
    }
    if (times.failure_count == 1) report_failure(order, result);
}

void standby_upkeep::report_failure(const failover_order& order, const order_result& result)
{
    using enum failover_order::kind;
    const auto message = order.what == follow
                             ? fmt::format("node {} does not follow the new primary", order.node)
                             : fmt::format("could not undo a change on node {}", order.node);
    auto& event = add_event(order.what == follow ? "follow" : "undo", order.node, result.cause);
    event.outcome = message;
    event.hint = result.is_diverged
                     ? "Stop it, and use pgtorii rejoin or pcp_recovery_node. Do not point it at "
                       "the primary: it would confirm commits that it lacks."
                 : order.what == follow || order.what == unseal
                     ? "See its server log; pgtorii keeps trying. If it lacks WAL that the primary "
                       "has removed, use pgtorii rejoin or pcp_recovery_node."
                 : order.what == undo_demotion
                     ? "If it is not in recovery, remove standby.signal from its data directory."
                 : order.what == unfence
                     ? "Run ALTER SYSTEM RESET default_transaction_read_only there, and reload."
                     : fmt::format("Point its primary_conninfo at node {}. If its WAL has "
                                   "diverged, use pgtorii rejoin or pcp_recovery_node.",
                                   record_.primary);
    add_log(message_level::warning, message, result.cause, event.hint);
}

}  // namespace pgtorii::ha
