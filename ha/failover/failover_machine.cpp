#include "ha/failover/failover_machine.hpp"

#include "ha/failover/failover_command.hpp"
#include "ha/record/node_identity.hpp"

#include <algorithm>

namespace pgtorii::ha {

using namespace std::chrono_literals;

failover_machine::failover_machine(cluster_record stored, clock::time_point since, bool is_observer)
    : record_(std::move(stored)),
      since_(since),
      is_observer_(is_observer),
      step_{.begun = since},
      plan_begun_(since)
{
}

decision failover_machine::step(cluster_evidence seen, const cluster_config& config, moment when)
{
    seen_ = std::move(seen);
    config_ = config;
    when_ = when;
    for (auto& each : seen_.servers) {
        if (each.config.is_configured) is_fresh(each, since_);
        if (each.progress.answered_at < since_) each.answers = each.has_facts = false;
    }
    if (config_.compares_histories() && renumber_nodes(record_, config_)) {
        say(config::message_level::log, "the backends have been renumbered",
            "The entries of the state file now apply to the new node IDs.");
    }
    if (std::exchange(is_new_, false) && !is_observer_) resume();
    take_results();
    if (config_.compares_histories()) {
        check_restart();
        forget_other_cluster();
        if (!is_observer_) follow_manager();
        find_first_primary();
        track_primary();
        store_positions();
    }
    track_nodes();
    take_requests();
    if (!is_observer_) show_pause();
    if (!config_.compares_histories()) {
        choose_fixed_primary();
    } else if (!is_observer_) {
        while (advance()) {
        }
        undo_demotions();
        undo_changes();
        move_standbys();
        run_follow_commands();
        drop_slots();
        watch_commits();
    }
    return std::exchange(out_, {});
}

/// Takes over what the previous process or leader has left unfinished.
void failover_machine::resume()
{
    const auto& plan = record_.plan;
    if (record_.is_paused)
        say(config::message_level::warning, "automatic failover is paused", {},
            "Run pcp_resume_failover to resume it.");
    for (auto& event : record_.events) {
        if (event.is_open_pause()) continue;
        if (event.outcome == failover_record::in_progress && event.number != plan.event)
            event.outcome = "interrupted";
        if (event.is_open()) event.hint.clear();  // so that this log gets the warning, too
    }
    if (!plan.is_active() || plan.step == plan_step::promoting || plan.is_restarting()) return;
    if (plan.is_switchover)
        call_off("pgtorii was restarted, or the watchdog leader has changed");
    else
        enter(plan_step::closing);
}

bool failover_machine::is_at_work() const
{
    return std::ranges::any_of(record_.events, [this](const failover_record& each) {
        return each.number == record_.plan.event && each.outcome == failover_record::in_progress;
    });
}

void failover_machine::on_result(std::uint64_t order, order_result how)
{
    if (const auto found = running_.find(order); found != running_.end())
        found->second.result = std::move(how);
}

void failover_machine::take_results()
{
    for (auto at = running_.begin(); at != running_.end();) {
        if (!at->second.result) {
            ++at;
            continue;
        }
        const auto ended = std::move(at->second);
        at = running_.erase(at);
        if (!ended.result->conninfo.empty()) conninfos_[ended.order.node] = ended.result->conninfo;
        note_slots(ended);
        if (std::erase(step_.awaited, ended.order.id) == 0) {
            end_order(ended);
            continue;
        }
        if (!step_.result || step_.result->is_done) step_.result = ended.result;
        step_.ended = when_.now;
    }
}

std::uint64_t failover_machine::give(failover_order order)
{
    order.id = ++order_count_;
    running_[order.id] = {.order = order};
    out_.orders.push_back(std::move(order));
    return order_count_;
}

void failover_machine::await(failover_order order)
{
    step_.result.reset();
    step_.awaited.push_back(give(std::move(order)));
}

/// Whether the command of this parameter, or without one any SQL, runs for the node (-1: for any).
bool failover_machine::is_busy(int node, std::string_view parameter) const
{
    return std::ranges::any_of(running_, [&](const auto& each) {
        return (node < 0 || each.second.order.node == node) && each.second.parameter == parameter;
    });
}

/// Returns the id of the order; 0 if there is nothing to run.
std::uint64_t failover_machine::run_command(std::string parameter, const std::string& command,
                                            int node, int successor, int old_main, bool is_queued)
{
    if (command.empty() || is_observer_) return 0;
    const auto config_of = [this](int id) {
        const auto* const found = seen_.find(id);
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
    const auto id = give({.what = failover_order::kind::command,
                          .node = node,
                          .other = successor,
                          .text = fill_in(command, servers),
                          .is_queued = is_queued,
                          .is_restart = parameter == "restart_command"});
    running_[id].parameter = std::move(parameter);
    return id;
}

/// Whether a probe that began at `since` or later has ended. Asks for one otherwise.
bool failover_machine::is_fresh(const server_evidence& server, clock::time_point since)
{
    if (server.looked_at >= since) return true;
    out_.probes.emplace_back(server.id(), since);
    return false;
}

/// Waits a bounded time for a new probe of each server. An older answer counts as none afterwards.
bool failover_machine::are_all_fresh(clock::time_point since)
{
    bool is_waiting = false;
    for (auto& each : seen_.servers) {
        if (!each.config.is_configured || is_fresh(each, since)) continue;
        each.answers = false;
        // A server that is down refuses at once, or hangs.
        is_waiting = is_waiting || !each.has_failed || !has_passed(since + 100ms);
    }
    return !is_waiting || has_passed(since + probe_patience);
}

/// Probes a server repeatedly: quickly at first, and less often as `since` recedes.
void failover_machine::poll(const server_evidence& server, clock::time_point since)
{
    const auto pause = std::clamp<clock::duration>((when_.now - since) / 4, 10ms, 1s);
    out_.probes.emplace_back(server.id(), server.looked_at + pause);
}

/// Asks for a step at `limit` if that is still ahead.
bool failover_machine::has_passed(clock::time_point limit)
{
    if (when_.now >= limit) return true;
    out_.wake_at = std::min(out_.wake_at, limit);
    return false;
}

/// Pgpool-II's main node: the lowest id that serves, or is `including`.
int failover_machine::main_node(int including) const
{
    const auto& plan = record_.plan;
    for (const auto& each : seen_.servers) {
        const bool is_replaced =
            each.id() == record_.primary && plan.is_active() && !plan.is_switchover;
        const bool serves = each.config.is_configured && !is_replaced &&
                            !(each.is_lost && each.has_failed) &&
                            record_.node(each.id()).state == node_state::serving;
        if (serves || each.id() == including) return each.id();
    }
    return -1;
}

std::string failover_machine::place_of(int node) const
{
    const auto* const found = seen_.find(node);
    return found ? fmt::format("{}({})", found->config.hostname, found->config.port)
                 : std::string{};
}

}  // namespace pgtorii::ha
