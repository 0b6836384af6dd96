#include "ha/failover/machine_part.hpp"

#include "ha/failover/failover_command.hpp"

#include <algorithm>
#include <fmt/format.h>

namespace pgtorii::ha {

using namespace std::chrono_literals;

machine_part::machine_part(shared_state& shared, const cluster_evidence& observed,
                           const cluster_config& config, moment when, decision& out)
    : record_(shared.record),
      observed_(observed),
      config_(config),
      when_(when),
      since_(shared.since),
      is_observer_(shared.is_observer),
      out_(out),
      shared_(shared)
{
}

machine_part::machine_part(const machine_part& step, const cluster_evidence& observed)
    : machine_part(step.shared_, observed, step.config_, step.when_, step.out_)
{
}

std::uint64_t machine_part::issue(failover_order order)
{
    if (const auto* const server = observed_.find(order.node)) order.seal = server->facts.seal;
    // These actions remove a seal, which keeps a standby from streaming. A deposed watchdog leader
    // must not remove its successor's seal, so change the record: it is stored before the action
    // runs, and a deposed leader cannot store it.
    using enum failover_order::kind;
    if (!order.seal.empty() &&
        (order.what == unseal || order.what == follow || order.what == restore))
        ++record_.sync.change_count;
    order.id = ++shared_.order_count;
    shared_.running[order.id] = {.order = order};
    out_.orders.push_back(std::move(order));
    return shared_.order_count;
}

/// Returns true if the script of `parameter` is running for the node (-1 for any node). Without a
/// parameter, tests for SQL actions instead.
bool machine_part::is_busy(int node, std::string_view parameter) const
{
    return std::ranges::any_of(shared_.running, [&](const auto& each) {
        return (node < 0 || each.second.order.node == node) && each.second.parameter == parameter &&
               !each.second.order.is_background();
    });
}

bool machine_part::is_running(failover_order::kind what) const
{
    return std::ranges::any_of(shared_.running,
                               [what](const auto& each) { return each.second.order.what == what; });
}

/// Schedules the script of a parameter such as failover_command. Returns the ID of that action, or
/// 0 if there is nothing to run.
std::uint64_t machine_part::run_command(std::string parameter, const std::string& command, int node,
                                        int successor, int old_main, bool is_queued)
{
    if (command.empty() || is_observer_) return 0;
    const auto config_of = [this](int id) {
        const auto* const found = observed_.find(id);
        return found ? &found->config : nullptr;
    };
    const bool is_follow = parameter == "follow_primary_command";
    const int old_primary = is_follow ? record_.previous_primary : record_.primary;
    // Raw mode has no primary. Pgpool-II passes the main node only to failback_command.
    const bool has_none = config_.is_raw() && parameter == "failover_command";
    const command_servers servers{.subject = config_of(node),
                                  .successor = config_of(successor),
                                  .old_primary = has_none ? nullptr : config_of(old_primary),
                                  .old_main = old_main};
    const auto id = issue({.what = failover_order::kind::command,
                           .node = node,
                           .other = successor,
                           .text = expand_placeholders(command, servers),
                           .is_queued = is_queued,
                           .is_restart = parameter == "restart_command",
                           .is_exclusive = parameter == "failover_command"});
    shared_.running[id].parameter = std::move(parameter);
    return id;
}

void machine_part::end_event_with(std::uint64_t order, std::uint64_t event)
{
    shared_.running.at(order).event = event;
}

/// Whether a probe that began at `since` or later has ended. Asks for one otherwise.
bool machine_part::is_fresh(const server_evidence& server, clock::time_point since)
{
    if (server.probed_at >= since) return true;
    out_.probes.emplace_back(server.id(), since);
    return false;
}

/// Waits a bounded time for a new probe of each server.
bool machine_part::are_all_fresh(clock::time_point since)
{
    bool is_waiting = false;
    for (const auto& each : observed_.servers) {
        if (!each.config.is_configured || is_fresh(each, since)) continue;
        // A down server either refuses the connection at once or hangs, so wait only briefly for
        // it.
        is_waiting = is_waiting || !each.has_failed || !has_passed(since + 100ms);
    }
    return !is_waiting || has_passed(since + probe_timeout);
}

/// Returns the probe results, with answers from before `since` treated as missing.
cluster_evidence machine_part::evidence_since(clock::time_point since) const
{
    auto recent = observed_;
    for (auto& each : recent.servers) each.answers = each.answers && each.probed_at >= since;
    return recent;
}

/// Probes a server repeatedly: quickly at first, and less often as `since` recedes.
void machine_part::poll(const server_evidence& server, clock::time_point since)
{
    const auto pause = std::clamp<clock::duration>((when_.now - since) / 4, 10ms, 1s);
    out_.probes.emplace_back(server.id(), server.probed_at + pause);
}

/// Returns true if `limit` has passed. Otherwise schedules a step for that time.
bool machine_part::has_passed(clock::time_point limit)
{
    if (when_.now >= limit) return true;
    out_.wake_at = std::min(out_.wake_at, limit);
    return false;
}

/// Returns Pgpool-II's main node: the lowest node ID in service. The node `including` counts as in
/// service.
int machine_part::main_node(int including) const
{
    const auto& plan = record_.plan;
    for (const auto& each : observed_.servers) {
        const bool is_replaced =
            each.id() == record_.primary && plan.is_active() && !plan.is_switchover;
        const bool serves = each.config.is_configured && !is_replaced &&
                            !(each.is_lost && each.has_failed) &&
                            record_.node(each.id()).state == node_state::serving;
        if (serves || each.id() == including) return each.id();
    }
    return -1;
}

std::string machine_part::address_of(int node) const
{
    const auto* const found = observed_.find(node);
    return found ? fmt::format("{}({})", found->config.hostname, found->config.port)
                 : std::string{};
}

}  // namespace pgtorii::ha
