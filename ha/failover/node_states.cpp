#include "ha/failover/node_states.hpp"

#include "ha/record/replication.hpp"
#include "ha/record/standby_names.hpp"

namespace pgtorii::ha {

using config::message_level;

void node_states::set_state(int node, node_state next)
{
    if (std::exchange(record_.edit(node).state, next) != next) changed_at(node) = when_.now;
}

/// Takes a node out of service. failover_command runs once, as in Pgpool-II.
void node_states::degenerate(int node, node_state next, std::string kind, std::string cause)
{
    const bool was_serving = record_.node(node).state == node_state::serving;
    const int old_main = main_node(node);
    set_state(node, next);
    // Without a primary %P would be -1, which makes Pgpool-II's sample script promote a standby.
    const bool lacks_primary = config_.compares_histories() && !record_.has_history;
    if (!was_serving || rules().has_manager || is_observer_ || lacks_primary) return;
    add_log(message_level::log,
            fmt::format("=== Starting degeneration. shutdown host {} ===", address_of(node)));
    auto& event =
        add_event(node == record_.primary ? "failover" : std::move(kind), node, std::move(cause));
    add_detection(event);
    const auto order = run_command("failover_command", rules().failover_command, node, main_node(),
                                   old_main, node != record_.primary);
    if (order == 0)
        event.outcome = "done";
    else
        end_event_with(order, event.number);
    add_log(message_level::log,
            fmt::format("=== Failover done. shutdown host {} ===", address_of(node)));
}

void node_states::fail_back(int node)
{
    set_state(node, node_state::rejoining);
    const int old_main = main_node();
    set_state(node, node_state::serving);
    state_[node].is_reserved = false;
    if (rules().has_manager) return;
    add_log(message_level::log,
            fmt::format("=== Starting fail back. reconnect host {} ===", address_of(node)));
    run_command("failback_command", rules().failback_command, node, main_node(node), old_main,
                true);
    add_log(message_level::log,
            fmt::format("=== Failback done. reconnect host {} ===", address_of(node)));
}

/// Resets the entries of removed backends, so that a server that reuses an ID starts as a new node.
/// This waits until the primary has answered, because an entry may be needed to choose one. The
/// synchronous role is cleared when synchronous_standby_names changes.
void node_states::forget_removed_nodes()
{
    if (record_.plan.is_active() ||
        (config_.compares_histories() && condition() != primary_condition::fit))
        return;
    for (int id = 0; id < std::ssize(record_.nodes); ++id) {
        if (observed_.find(id)) continue;
        record_.edit(id) = {.state = node_state::rejoining, .sync = record_.node(id).sync};
    }
}

void node_states::track_nodes()
{
    const bool compares = config_.compares_histories();
    // Do not judge the other servers during a promotion: they may be on either timeline, or
    // restarted by the script.
    if (record_.plan.step == plan_step::promoting) return;
    forget_removed_nodes();
    for (const auto& each : observed_.servers) {
        const int id = each.id();
        if (!each.config.is_configured || (compares && id == record_.primary)) continue;
        auto& node = record_.edit(id);
        if (compares && !record_.has_history) {  // the backends may all be standbys
            if (node.state == node_state::rejoining && each.is_standby() &&
                each.facts.is_receiving && !each.is_lost && has_passed(since_ + probe_timeout))
                set_state(id, node_state::serving);
            continue;
        }
        if (compares && each.is_absent && node.history == node_history::unknown &&
            record_.timeline > 1)
            node.history = node_history::unwatched;
        if (compares && each.is_standby()) track_standby(each);
        if (compares && each.is_writable()) track_writable(each);
        if (compares && node.history != node_history::diverged &&
            may_have_followed_rival(record_, observed_, each))
            node.history = node_history::unwatched;
        if (node.state == node_state::serving && each.is_lost && each.has_failed &&
            !each.is_detached) {
            const bool stays_down = config_.keeps_lost_away && !is_observer_;
            degenerate(id, stays_down ? node_state::down : node_state::rejoining, "standby lost",
                       each.cause);
        } else if (node.state != node_state::detached) {
            track_return(each);
        }
    }
}

void node_states::track_standby(const server_evidence& server)
{
    const int id = server.id();
    auto& node = record_.edit(id);
    // While the primary cannot be queried, synchronous_standby_names may change to match any
    // standby.
    const bool may_confirm = record_.sync.count > 0 && primary() && primary()->is_unverified;
    if (may_confirm && !record_.sync.is_owned) node.sync = sync_role::member;
    const auto name = standby_name_of(record_, server);
    node.name = name == normalized_name(server.config.application_name) ? "" : name;

    const auto history = history_of(record_, observed_, server);
    if (history != node_history::current || !seems_ahead(server)) {
        node.history = history;
        return;
    }
    // A standby cannot be ahead of its primary, so wait for a newer probe of the primary.
    if (primary()->progress.answered_at < server.progress.answer_ended) {
        if (node.history != node_history::diverged) node.history = history;
        if (server.progress.returned_at > primary()->progress.answered_at)
            is_fresh(*primary(), server.progress.answer_ended);
        return;
    }
    if (std::exchange(node.history, node_history::diverged) == node_history::diverged) return;
    const auto message = fmt::format("node {} has WAL that the primary lacks", id);
    auto& event = add_event("standby diverged", id, message);
    event.outcome = "done";
    event.detail = fmt::format("Node {} may have been restored from a backup. Commits that only "
                               "node {} has may be lost.",
                               record_.primary, id);
    event.hint =
        fmt::format("Save what you need from node {0}, then run pcp_recovery_node {0}.", id);
    add_log(message_level::warning, message, event.detail, event.hint);
}

/// Whether the standby has replayed more than the serving primary has last reported.
bool node_states::seems_ahead(const server_evidence& standby) const
{
    if (condition() != primary_condition::fit) return false;
    const auto& facts = primary()->facts;
    return facts.start_time == record_.start_time && facts.timeline == record_.timeline &&
           facts.lsn != 0 && standby.facts.lsn > facts.lsn;
}

/// Handles a server that is not in recovery, but is not the primary.
void node_states::track_writable(const server_evidence& server)
{
    const int id = server.id();
    auto& node = record_.edit(id);
    const bool is_old = server.facts.timeline < record_.timeline;
    if (is_old || is_foreign(record_, server.facts)) {
        node.history = node_history::unknown;
    } else {
        // It is a false primary only if a later probe finds the recorded primary still writable,
        // because that may just have been replaced.
        const auto found = condition();
        const bool is_primary_valid =
            found == primary_condition::fit ||
            (found == primary_condition::detached && server.facts.timeline == record_.timeline);
        const bool is_expected = is_primary_alias(record_, observed_, server) ||
                                 id == record_.plan.candidate ||
                                 (record_.plan.is_active() && found == primary_condition::fit);
        if (!is_primary_valid || is_expected || !primary()->is_writable() ||
            primary()->progress.answered_at <= server.progress.writable_since)
            return;
        node.history = node_history::diverged;
    }
    const auto next = node.history == node_history::diverged ? node_state::false_primary
                                                             : node_state::former_primary;
    if (node.state == node_state::detached || node.state == next) return;
    const auto cause =
        fmt::format("It is not in recovery, but node {} is the primary.", record_.primary);
    if (rules().detaches_false_primary) return degenerate(id, next, "false primary", cause);
    set_state(id, next);
    if (next == node_state::false_primary) add_event("false primary", id, cause).outcome = "done";
}

/// Reattaches a node that is out of service once it streams from the primary.
void node_states::track_return(const server_evidence& server)
{
    const int id = server.id();
    const auto& node = record_.node(id);
    if (!config_.compares_histories()) {
        // Raw mode: a node that went down before the main node must not take its place.
        const bool waits = config_.is_raw() && primary() && id != record_.primary &&
                           record_.node(record_.primary).state != node_state::serving;
        if (node.state == node_state::rejoining && server.was_probed() && !server.is_lost &&
            !waits && !is_busy(id, "failover_command"))
            fail_back(id);
        return;
    }
    const bool is_current = node.history == node_history::current;
    const bool needs_attach =
        node.state == node_state::down ||
        (node.state == node_state::false_primary && rules().detaches_false_primary);
    if ((node.state == node_state::serving && is_current) ||
        (needs_attach && !config_.has_auto_failback))
        return;
    const bool has_primary = condition() == primary_condition::fit;
    if (server.is_standby() && has_primary) {
        poll(server, changed_at(id));
        if (server.facts.is_receiving && !is_current) poll(*primary(), changed_at(id));
    }
    // A WAL receiver runs briefly even if the primary rejects it, so two probes must find the same
    // one. A standby that uses log shipping has no receiver.
    const bool gets_wal =
        server.facts.is_receiving
            ? server.progress.has_same_receiver
            : record_.timeline == 0 || (has_primary && catches_up_from_archive(server, *primary()));
    const bool streams = has_primary && is_current && server.is_standby() && !server.is_lost &&
                         gets_wal && !node.needs_follow_command && !is_busy(id, "failover_command");
    if (node.state == node_state::serving) return;
    // A standby that is ahead of the primary has a WAL receiver too, but cannot replay its WAL.
    if (streams && server.facts.is_receiving && seems_ahead(server)) {
        is_fresh(*primary(), server.progress.answer_ended);
        return;
    }
    if (needs_attach ? may_fail_back(id, streams) : streams) fail_back(id);
}

/// Applies auto_failback_interval: a node that fails again within it must first stream for that
/// long.
bool node_states::may_fail_back(int node, bool streams)
{
    auto& times = state_[node];
    if (!streams) {
        times.streaming_since.reset();
        return false;
    }
    if (!times.streaming_since) times.streaming_since = when_.now;
    const auto interval = config_.auto_failback_interval;
    const bool is_early =
        times.failed_back_at && *times.streaming_since < *times.failed_back_at + interval;
    if (is_early && !has_passed(*times.streaming_since + interval)) return false;
    times.failed_back_at = when_.now;
    times.streaming_since.reset();
    return true;
}

/// Raw mode, logical replication and ALWAYS_PRIMARY have no WAL to compare: the primary stays until
/// it fails, and then the lowest id takes over, after failover_command.
void node_states::choose_fixed_primary()
{
    const auto serves = [this](int id) { return record_.node(id).state == node_state::serving; };
    const int flagged = config_.is_raw() ? -1 : config_.flagged_primary();
    const bool is_logical = !config_.is_raw() && flagged < 0;
    const auto* const old = primary();
    record_.has_history = false;
    if (flagged >= 0 && (serves(flagged) || !old)) {
        record_.primary = flagged;
        record_.previous_primary = -1;
        return;
    }
    if (old && serves(old->id()) && !(is_logical && old->is_standby())) return;
    if (old && is_busy(old->id(), "failover_command")) return;
    if (old && is_observer_) return;  // the watchdog leader runs failover_command
    const bool is_streaming = config_.mode == config::clustering_mode::streaming_replication;
    if (flagged >= 0 && (rules().failover_command.empty() || !is_streaming)) return;
    // Writes never move to a subscriber when an administrator has detached the publisher.
    if (is_logical &&
        (!observed_.is_complete ||
         (old && !old->is_standby() && (old->is_detached || state_[old->id()].is_reserved))))
        return;
    for (const auto& each : observed_.servers) {
        if (!each.config.is_configured) continue;
        if (is_logical && !old && each.is_detached && each.is_writable()) return;
        if (!serves(each.id())) continue;
        // At startup the live node with the lowest ID wins, not the first that answers.
        if (config_.is_raw() && !old && !each.was_probed()) return;
        if (config_.is_raw() ? !each.was_probed() : !each.is_writable()) continue;
        if (old && !is_logical && record_.node(old->id()).state != node_state::detached)
            set_state(old->id(), node_state::former_primary);
        record_.previous_primary = flagged;
        record_.primary = each.id();
        record_.epoch += old ? 1 : 0;
        return;
    }
}

void node_states::detach(int node)
{
    // In streaming replication, the failover plan runs the script for the primary.
    if (node == record_.primary && config_.compares_histories())
        return set_state(node, node_state::detached);
    degenerate(node, node_state::detached, "standby detached", "An administrator has detached it.");
    if (node == record_.primary && config_.mode == config::clustering_mode::logical_replication)
        state_[node].is_reserved = true;
}

}  // namespace pgtorii::ha
