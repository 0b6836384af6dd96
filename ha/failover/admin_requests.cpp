#include "ha/failover/admin_requests.hpp"

#include "ha/record/replication.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::ha {

void admin_requests::process_requests()
{
    std::erase_if(state_, [this](pending_request& each) {
        if (!each.since) each.since = when_.now;
        return process_request(each.request, *each.since);
    });
    if (!is_observer_) update_pause_event();
}

/// Returns false while the request waits for a probe.
bool admin_requests::process_request(const admin_request& request, clock::time_point since)
{
    const auto* const server = observed_.find(request.node);
    std::optional<outcome> result;
    if (request.what == admin_request::kind::pause || request.what == admin_request::kind::resume) {
        result.emplace(set_paused(request.what == admin_request::kind::pause));
    } else if (!server) {
        result.emplace(not_promotable(fmt::format("node id {} is not valid", request.node)));
    } else if (request.what == admin_request::kind::adopt_slot) {
        result.emplace(slots_.adopt_slot(request.node));
    } else if (request.what == admin_request::kind::restart_primary) {
        result.emplace(plan_.permit_restart(request.node));
    } else if (request.what == admin_request::kind::detach) {
        nodes_.detach(request.node);
        result.emplace();
    } else if ((!is_fresh(*server, since) || (primary() && !is_fresh(*primary(), since_))) &&
               !has_passed(since + probe_timeout)) {
        return false;
    } else if (request.what == admin_request::kind::attach) {
        result = attach(*server, since);
    } else if (request.node == record_.primary && !record_.plan.is_active() &&
               condition() == primary_condition::fit) {
        result.emplace();  // already done: requests are resent when the watchdog leader changes
    } else if (auto refused = plan_.refuses_promotion(*server)) {
        result.emplace(std::move(refused));
    } else {
        plan_.name_candidate(request);
        return true;
    }
    if (result) out_.answers.emplace_back(request.id, std::move(*result));
    return result.has_value();
}

outcome admin_requests::set_paused(bool is_paused)
{
    if (is_paused && !rules().is_managed)
        return refusal{.message = "could not pause automatic failover",
                       .detail = "This requires streaming replication mode with cluster_manager = "
                                 "builtin and without ALWAYS_PRIMARY."};
    if (std::exchange(record_.is_paused, is_paused) != is_paused)
        add_log(config::message_level::log,
                is_paused ? "automatic failover is paused" : "automatic failover is resumed");
    return std::nullopt;
}

/// Keeps one event open while the pause lasts, so that every node of a watchdog shows it.
void admin_requests::update_pause_event()
{
    if (!rules().is_managed) set_paused(false);
    if (!record_.is_paused) return clear_alert("pause");
    if (is_failover_paused(record_.events)) return;
    auto& event = add_event("pause", -1, "An administrator has paused automatic failover.");
    event.detail = "No standby is promoted automatically.";
    event.hint = "Run pcp_resume_failover to resume it.";
}

/// Handles pcp_attach_node. Returns nullopt while further probes may show that a newly started
/// server can be attached.
std::optional<outcome> admin_requests::attach(const server_evidence& server,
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
        if (node.state == node_state::detached && record_.plan.commands_run.empty())
            nodes_.fail_back(id);
        nodes_.set_state(id, node_state::serving);
        return outcome{};
    }
    if (has_history && server.is_writable() && !record_.plan.is_active())
        return refuse("It is not in recovery, although another node is the primary.");

    const bool is_on_timeline = !has_history || is_current_standby(record_, server);
    const bool is_usable = is_on_timeline && !server.is_absent &&
                           (!server.has_failed || server.config.disallow_failover);
    if (!is_usable && server.answers && !is_on_timeline && !has_passed(since + probe_timeout)) {
        poll(server, since);
        if (primary()) poll(*primary(), since);
        return std::nullopt;
    }
    const bool has_forked = server.is_standby() && !is_on_timeline && record_.fork_lsn != 0 &&
                            server.facts.timeline < record_.timeline &&
                            server.facts.lsn > record_.fork_lsn && !server.progress.has_received;
    if (has_forked && !node.needs_follow_command)
        return refuse(
            "Its WAL has diverged from the primary's. Run pg_rewind or pcp_recovery_node.");
    if (node.state == node_state::serving) return outcome{};
    // Wait for the health check that follows the probe. A detached node gets no health checks.
    if (!is_usable && server.answers && is_on_timeline && !server.is_detached &&
        !has_passed(since + probe_timeout))
        return std::nullopt;
    if (!is_usable) {
        nodes_.set_state(id, node_state::rejoining);
        return outcome{};
    }
    nodes_.fail_back(id);
    if (config_.is_raw() && id < record_.primary) {  // the lowest id is the main node
        record_.primary = id;
        ++record_.epoch;
    }
    return outcome{};
}

}  // namespace pgtorii::ha
