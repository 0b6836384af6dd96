// pcp_detach_node, pcp_attach_node, pcp_promote_node, and the pause of automatic failover.

#include "ha/failover/failover_machine.hpp"

#include "ha/record/replication.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::ha {

void failover_machine::take_requests()
{
    std::erase_if(requests_, [this](pending_request& each) {
        if (!each.since) each.since = when_.now;
        return take_request(each.asked, *each.since);
    });
}

/// Returns false while the request waits for a probe.
bool failover_machine::take_request(const admin_request& asked, clock::time_point since)
{
    const auto* const server = seen_.find(asked.node);
    std::optional<outcome> result;
    if (asked.what == admin_request::kind::pause || asked.what == admin_request::kind::resume) {
        result.emplace(set_paused(asked.what == admin_request::kind::pause));
    } else if (!server) {
        result.emplace(not_promotable(fmt::format("node id {} is not valid", asked.node)));
    } else if (asked.what == admin_request::kind::adopt_slot) {
        result.emplace(adopt_slot(asked.node));
    } else if (asked.what == admin_request::kind::detach) {
        detach(asked.node);
        result.emplace();
    } else if ((!is_fresh(*server, since) || (primary() && !is_fresh(*primary(), since_))) &&
               !has_passed(since + probe_patience)) {
        return false;
    } else if (asked.what == admin_request::kind::attach) {
        result = attach(*server, since);
    } else if (asked.node == record_.primary && !record_.plan.is_active() &&
               condition() == primary_condition::fit) {
        result.emplace();  // a request is sent again when the watchdog's leader is lost
    } else if (auto refused = refuses_promotion(*server)) {
        result.emplace(std::move(refused));
    } else {
        name_candidate(asked);
        return true;
    }
    if (result) out_.answers.emplace_back(asked.id, std::move(*result));
    return result.has_value();
}

outcome failover_machine::set_paused(bool is_paused)
{
    if (is_paused && !rules().is_managed)
        return refusal{.message = "could not pause automatic failover",
                       .detail = "This requires streaming replication mode with cluster_manager = "
                                 "builtin and without ALWAYS_PRIMARY."};
    if (std::exchange(record_.is_paused, is_paused) != is_paused)
        say(config::message_level::log,
            is_paused ? "automatic failover is paused" : "automatic failover is resumed");
    return std::nullopt;
}

/// Keeps one event open while the pause lasts, so that every node of a watchdog shows it.
void failover_machine::show_pause()
{
    if (!rules().is_managed) set_paused(false);
    if (!record_.is_paused) return clear_alert("pause");
    if (is_failover_paused(record_.events)) return;
    auto& event = add_event("pause", -1, "An administrator has paused automatic failover.");
    event.detail = "No standby is promoted automatically.";
    event.hint = "Run pcp_resume_failover to resume it.";
}

void failover_machine::detach(int node)
{
    // A plan runs the script for a primary with a history.
    if (node == record_.primary && config_.compares_histories())
        return set_state(node, node_state::detached);
    degenerate(node, node_state::detached, "standby detached", "An administrator has detached it.");
    if (node == record_.primary && config_.mode == config::clustering_mode::logical_replication)
        timers(node).is_reserved = true;
}

/// Returns nullopt while a server that has just started may yet prove fit.
std::optional<outcome> failover_machine::attach(const server_evidence& server,
                                                clock::time_point since)
{
    const int id = server.id();
    const auto& node = record_.node(id);
    const auto refuse = [id](std::string detail) {
        return std::optional<outcome>{not_attachable(id, node_status::down, std::move(detail))};
    };
    const bool has_history = config_.compares_histories() && record_.has_history;
    if (has_history && server.answers && is_foreign(record_, server.facts))
        return refuse("It belongs to another cluster.");
    if (has_history && server.is_writable() && server.facts.timeline < record_.timeline)
        return refuse(
            "It is a former primary on an old timeline. Run pg_rewind or pcp_recovery_node.");
    if (has_history && id == record_.primary) {
        if (record_.plan.step == plan_step::promoting)
            return refuse(
                fmt::format("Node {} is being promoted in its place.", record_.plan.candidate));
        if (node.state == node_state::detached && record_.plan.commands_run.empty()) fail_back(id);
        set_state(id, node_state::serving);
        return outcome{};
    }
    if (has_history && server.is_writable() && !record_.plan.is_active())
        return refuse("It is not in recovery, although another node is the primary.");

    const bool is_on_timeline = !has_history || is_current_standby(record_, server);
    const bool is_fit = is_on_timeline && !server.is_absent &&
                        (!server.has_failed || server.config.disallow_failover);
    if (!is_fit && server.answers && !is_on_timeline && !has_passed(since + probe_patience)) {
        poll(server, since);
        if (primary()) poll(*primary(), since);
        return std::nullopt;
    }
    const bool has_forked = server.is_standby() && !is_on_timeline && record_.fork_lsn != 0 &&
                            server.facts.timeline < record_.timeline &&
                            server.facts.lsn > record_.fork_lsn && !server.progress.has_received;
    if (has_forked && !node.must_follow)
        return refuse(
            "Its WAL has diverged from the primary's. Run pg_rewind or pcp_recovery_node.");
    if (node.state == node_state::serving) return outcome{};
    // The health check of a node that was down follows its probe; that of a detached one is
    // skipped.
    if (!is_fit && server.answers && is_on_timeline && !server.is_detached &&
        !has_passed(since + probe_patience))
        return std::nullopt;
    if (!is_fit) {
        set_state(id, node_state::rejoining);
        return outcome{};
    }
    fail_back(id);
    if (config_.is_raw() && id < record_.primary) {  // the lowest id is the main node
        record_.primary = id;
        ++record_.epoch;
    }
    return outcome{};
}

outcome failover_machine::refuses_promotion(const server_evidence& server) const
{
    const int id = server.id();
    const auto& plan = record_.plan;
    if (!config_.compares_histories()) return not_promotable("ALWAYS_PRIMARY names the primary");
    if (is_at_work() && !named_ && plan.step == plan_step::promoting && plan.candidate == id)
        return std::nullopt;  // the request gets the outcome of this promotion
    if (is_at_work() && (named_ || plan.is_switchover || plan.step > plan_step::choosing))
        return not_promotable("promote node operation is in progress");
    // A slip of the node id must not discard the commits of a cluster that works.
    const bool is_past =
        is_foreign(record_, server.facts) || server.facts.timeline < record_.timeline;
    if (server.is_writable() && is_past && (!plan.is_active() || is_at_work()))
        return not_promotable(fmt::format("node id {} is not a standby that can be promoted: it is "
                                          "a former primary, or belongs to another cluster",
                                          id));
    if (server.is_writable() && (!seen_.manager || &server == seen_.managers_leader()))
        return std::nullopt;
    if (rules().has_manager && !seen_.manager) {
        return not_promotable(rules().asks_patroni
                                  ? "Patroni does not respond at patroni_urls"
                                  : "promotion is left to an external manager (cluster_manager)");
    }
    if (!rules().promotes() && !seen_.manager)
        return not_promotable("neither failover_command nor auto_promote is set");
    const bool is_switchover = record_.has_history && !plan.is_active();
    const bool is_unfit = is_switchover && (!is_current_standby(record_, server) || server.is_lost);
    if (!server.is_standby() || is_unfit || is_busy(id, "follow_primary_command"))
        return not_promotable(fmt::format("node id {} is not a standby that can be promoted", id));
    return std::nullopt;
}

void failover_machine::name_candidate(const admin_request& asked)
{
    auto& plan = record_.plan;
    const auto& server = *seen_.find(asked.node);
    const bool is_blocked = plan.is_active() && !is_at_work();
    // A pause alone has not warned the administrator of any loss.
    const bool is_only_paused = record_.is_paused && plan.step == plan_step::choosing &&
                                choose_candidate(record_, seen_, rules(), true).node >= 0;
    answer(not_promotable("another promote request has replaced it"));
    named_ = {.asked = asked,
              .is_forced =
                  (is_blocked && !is_only_paused) || !record_.has_history || server.is_writable()};
    if (!plan.is_active()) {
        const bool is_switchover =
            record_.has_history && !server.is_writable() && !primary()->is_closed;
        begin(is_switchover ? plan_step::checking : plan_step::closing, is_switchover,
              fmt::format("An administrator requested the promotion of node {}.", asked.node));
        plan.candidate = asked.node;
        plan.restarts = is_switchover && !rules().restart_command.empty();
        return;
    }
    if (!is_blocked) return;
    // The administrator answers for the old primary, and for a candidate that was told to promote.
    if (plan.step == plan_step::fencing) has_run_fence_command_ = true;
    if (plan.step == plan_step::promoting && plan.candidate != asked.node && planned()) {
        auto& abandoned = record_.edit(plan.candidate);
        abandoned.history = node_history::diverged;
        abandoned.was_abandoned = true;
    }
    if (server.is_standby()) std::erase(plan.commands_run, asked.node);
    plan.is_switchover = plan.restarts = false;
    enter(plan_step::choosing);
}

/// Answers pcp_promote_node, if it waits.
void failover_machine::answer(outcome how)
{
    if (const auto named = std::exchange(named_, std::nullopt))
        answers_after_undo_.emplace_back(named->asked.id, std::move(how));
}

}  // namespace pgtorii::ha
