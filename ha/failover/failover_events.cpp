// What the log and the history say about decisions.

#include "ha/failover/failover_machine.hpp"

#include "ha/record/replication.hpp"
#include "ha/record/synchronous.hpp"

#include <algorithm>

namespace pgtorii::ha {

using config::message_level;

void failover_machine::say(message_level level, std::string message, std::string detail,
                           std::string hint)
{
    if (!is_observer_)
        out_.log.push_back({level, std::move(message), std::move(detail), std::move(hint)});
}

failover_record& failover_machine::add_event(std::string kind, int node, std::string cause)
{
    auto& events = record_.events;
    if (events.size() >= cluster_record::event_count_max) {
        const auto oldest = std::ranges::find_if(events, [this](const failover_record& each) {
            return each.number != record_.plan.event && each.outcome != failover_record::blocked &&
                   !each.is_open_pause();
        });
        events.erase(oldest == events.end() ? events.begin() : oldest);
    }
    events.push_back({.kind = std::move(kind),
                      .node = node,
                      .started = when_.wall,
                      .outcome = std::string{failover_record::in_progress},
                      .cause = std::move(cause),
                      .number = ++record_.event_count});
    return events.back();
}

failover_record* failover_machine::find_event(std::uint64_t number)
{
    const auto found = std::ranges::find(record_.events, number, &failover_record::number);
    return found == record_.events.end() ? nullptr : &*found;
}

/// A plan from an older file has no event yet.
failover_record& failover_machine::plan_event()
{
    if (auto* const found = find_event(record_.plan.event)) return *found;
    auto& added =
        add_event("failover", record_.primary, "It was in progress when pgtorii stopped.");
    record_.plan.event = added.number;
    return added;
}

/// Shows what the event waits for, and logs that whenever it changes.
void failover_machine::block(failover_record& event, std::string message, std::string detail,
                             std::string hint)
{
    if (event.outcome == failover_record::blocked && event.detail == detail && event.hint == hint)
        return;
    event.outcome = failover_record::blocked;
    event.detail = detail;
    event.hint = hint;
    say(message_level::warning, std::move(message), std::move(detail), std::move(hint));
}

/// An alert is a blocked event outside of a plan.
void failover_machine::raise_alert(const std::string& kind, std::string message, std::string detail,
                                   std::string hint)
{
    const auto open = std::ranges::find_if(record_.events, [&](const failover_record& each) {
        return each.kind == kind && each.is_open();
    });
    auto& event = open == record_.events.end() ? add_event(kind, record_.primary, message) : *open;
    block(event, std::move(message), std::move(detail), std::move(hint));
}

void failover_machine::clear_alert(const std::string& kind)
{
    for (auto& each : record_.events) {
        if (each.kind != kind || !each.is_open()) continue;
        each.outcome = "done";
        each.hint.clear();
        const auto length =
            std::chrono::duration_cast<std::chrono::milliseconds>(when_.wall - each.started);
        each.phases = {{.name = "waiting", .length = std::max(length, {})}};
    }
}

/// Names only a command that works in the present state.
std::string failover_machine::hint_to_promote(int node) const
{
    const auto* const server = seen_.find(node);
    const auto* const old = primary();
    std::string hint;
    if (old && record_.node(old->id()).state == node_state::detached && old->is_writable() &&
        !is_foreign(record_, old->facts) && old->facts.timeline >= record_.timeline &&
        !record_.is_restored && record_.plan.step != plan_step::promoting)
        hint = fmt::format("Run pcp_attach_node -n {} to use the primary again.", old->id());
    else if (!old || !old->answers)
        hint = "Start the servers that are down.";
    if (const auto* const leader = seen_.managers_leader(); leader && leader->is_writable())
        return fmt::format("If patronictl list confirms that leader, run pcp_promote_node -n {}.",
                           leader->id());
    if (seen_.manager)
        return hint + (hint.empty() ? "" : " ") +
               "Patroni chooses the primary: see patronictl list.";
    if (rules().asks_patroni && !(server && server->is_writable()))
        return hint + (hint.empty() ? "" : " ") +
               "Patroni does not respond at patroni_urls: check it and its configuration store.";
    if (!old && !server) return hint + " Check that they accept sr_check_user.";
    if (!server) return hint.empty() ? "Start the servers that are down." : hint;
    hint += hint.empty() ? "To" : " Or, to";
    hint += fmt::format(" make node {} the primary and accept the data loss, run ", node);
    const bool has_failed = std::ranges::count(record_.plan.commands_run, node) > 0;
    if (server->is_writable() || (rules().promotes() && !has_failed))
        return hint + fmt::format("pcp_promote_node -n {}.", node);
    return hint + fmt::format("pg_ctl promote on node {}.", node);
}

void failover_machine::report_loss(const server_evidence& successor)
{
    auto loss = loss_with(record_, seen_, successor);
    const auto& plan = record_.plan;
    // A restart hides where a candidate forked, but no client has written since it was checked.
    auto& safe_in_plan = timers(successor.id()).safe_in_plan;
    const auto last_commit = timers(successor.id()).last_commit_lsn;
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
    event.was_forced = named_ && !is_safe;
    event.hint.clear();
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
