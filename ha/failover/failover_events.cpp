// The log messages and history events of failover_machine.

#include "ha/failover/machine_part.hpp"

#include "ha/record/replication.hpp"

#include <algorithm>

namespace pgtorii::ha {

using config::message_level;

void machine_part::add_log(message_level level, std::string message, std::string detail,
                           std::string hint)
{
    if (!is_observer_)
        out_.log.push_back({level, std::move(message), std::move(detail), std::move(hint)});
}

failover_record& machine_part::add_event(std::string kind, int node, std::string cause)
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

/// Adds the time since the event's server last responded, if it has stopped responding.
void machine_part::add_detection(failover_record& event) const
{
    const auto* const server = observed_.find(event.node);
    if (!server || !(server->has_failed || server->is_absent || server->is_closed) ||
        !server->write_failure.empty() || server->progress.alive_at == clock::time_point{})
        return;
    event.phases.push_back({.name = std::string{failover_record::detecting},
                            .length = std::chrono::duration_cast<std::chrono::milliseconds>(
                                when_.now - server->progress.alive_at)});
}

failover_record* machine_part::find_event(std::uint64_t number)
{
    const auto found = std::ranges::find(record_.events, number, &failover_record::number);
    return found == record_.events.end() ? nullptr : &*found;
}

/// Marks the event as blocked, and logs the reason whenever it changes.
void machine_part::block(failover_record& event, std::string message, std::string detail,
                         std::string hint)
{
    if (event.outcome == failover_record::blocked && event.detail == detail && event.hint == hint)
        return;
    event.outcome = failover_record::blocked;
    event.detail = detail;
    event.hint = hint;
    add_log(message_level::warning, std::move(message), std::move(detail), std::move(hint));
}

/// Returns the alert of this kind, and creates it if needed. An alert is an event for a lasting
/// problem outside a failover or switchover.
failover_record& machine_part::open_alert(const std::string& kind, std::string cause)
{
    const auto open = std::ranges::find_if(record_.events, [&](const failover_record& each) {
        return each.kind == kind && each.is_open();
    });
    return open == record_.events.end() ? add_event(kind, record_.primary, std::move(cause))
                                        : *open;
}

void machine_part::raise_alert(const std::string& kind, std::string message, std::string detail,
                               std::string hint)
{
    auto& event = open_alert(kind, message);
    block(event, std::move(message), std::move(detail), std::move(hint));
}

void machine_part::clear_alert(const std::string& kind)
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

/// Returns a hint that suggests only commands that would work in the current state.
std::string machine_part::hint_to_promote(int node) const
{
    const auto* const server = observed_.find(node);
    const auto* const old = primary();
    std::string hint;
    if (old && record_.node(old->id()).state == node_state::detached && old->is_writable() &&
        !is_foreign(record_, old->facts) && old->facts.timeline >= record_.timeline &&
        !record_.is_restored && record_.plan.step != plan_step::promoting)
        hint = fmt::format("Run pcp_attach_node -n {} to use the primary again.", old->id());
    else if (!old || !old->answers)
        hint = "Start the servers that are down.";
    if (const auto* const leader = observed_.managers_leader(); leader && leader->is_writable())
        return fmt::format("If patronictl list confirms that leader, run pcp_promote_node -n {}.",
                           leader->id());
    if (observed_.manager)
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

}  // namespace pgtorii::ha
