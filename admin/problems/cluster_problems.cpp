#include "admin/problems/cluster_problems.hpp"

#include "admin/problems/discovery_problems.hpp"
#include "admin/problems/failover_problems.hpp"
#include "admin/problems/login_problems.hpp"
#include "admin/problems/server_problems.hpp"
#include "admin/problems/wording.hpp"
#include "ha/record/replication.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace pgtorii::admin::problems {

namespace {

problem problem_of_event(const ha::failover_record& event)
{
    problem found{.code = "failover_blocked",
                  .level = severity::error,
                  .subject = event.kind,
                  .message = event.cause,
                  .detail = event.detail,
                  .hint = event.hint.empty() ? "See pgtorii history." : event.hint};
    if (event.kind == "commits wait" || event.kind == "asynchronous") {
        found.code = "synchronous_standby_missing";
        if (event.kind == "asynchronous") found.level = severity::warning;
    } else if (event.kind == "writes fail") {
        found.code = "writes_fail";
    } else if (event.kind == "failover" || event.kind == "switchover") {
        found.message = event.kind + " is blocked";
    } else if (event.kind == "primary lost") {
        found.message = "the primary is lost, and is not replaced automatically";
    }
    return found;
}

problem down_node(const ha::node_view& node, const ha::server_evidence& server)
{
    using enum ha::down_reason;
    if (node.why_down == administrator) return detached_node(node.id);
    problem found{.code = "node_down", .node = node.id, .message = "server is not available"};
    const auto attach = fmt::format("run pgtorii attach {}.", node.id);
    if (!server.was_probed()) {
        found.detail = "It has not responded yet.";
        found.hint = "Wait for its first check, or run pgtorii check.";
    } else if (server.is_untrusted) {
        found.detail = shortened(server.cause);
        found.hint = "The server is running. Renew the certificate that was rejected, or correct "
                     "the file of root certificates, and reload.";
    } else if (!server.answers || server.has_failed) {
        found.detail = server.cause.empty() ? "It has not responded yet." : shortened(server.cause);
        found.hint = "Start PostgreSQL on this node, or restore the connection to it.";
        if (!server.facts.in_recovery)
            found.hint += " If it is a former primary, run pgtorii rejoin before you start it.";
    } else if (node.why_down == foreign_system) {
        found.detail = "It has the system identifier of another cluster.";
        found.hint =
            node.is_discovered
                ? "Remove it from the source of backend_discovery, or rebuild it as a standby."
                : fmt::format("Correct backend_hostname{0} and backend_port{0}, or rebuild it as a "
                              "standby.",
                              node.id);
    } else if (node.is_failing) {
        found.detail = "It is configured as the primary, but is in recovery.";
        found.hint = "Promote it, or correct its address.";
    } else if (node.why_down == stale_timeline || node.why_down == second_primary) {
        found.detail = "It is a former or false primary.";
        found.hint = "Stop PostgreSQL on this node, and run pgtorii rejoin on its host.";
    } else {
        found.detail =
            "It responds, but was not attached again after it had failed or was replaced.";
        found.hint = "Make sure that it has the data of the primary, and " + attach;
    }
    return found;
}

std::optional<problem> find_lag(const ha::delay_config& limits, const ha::node_view& node)
{
    const bool is_by_time = limits.threshold_time.count() > 0;
    const bool exceeds_threshold =
        is_by_time ? node.replication_delay_time > limits.threshold_time
                   : limits.threshold_bytes > 0 && node.replication_delay > limits.threshold_bytes;
    if (!exceeds_threshold) return std::nullopt;
    return problem{
        .code = "replication_lag",
        .node = node.id,
        .message = "standby gets no reads because of its replication lag",
        .detail = is_by_time
                      ? fmt::format("The lag is {} ms, and delay_threshold_by_time is {} ms.",
                                    node.replication_delay_time.count() / 1000,
                                    limits.threshold_time.count())
                      : fmt::format("The lag is {} bytes, and delay_threshold is {}.",
                                    node.replication_delay, limits.threshold_bytes),
        .hint = "Check the standby's load and network, and look for queries that hold up replay.",
        // Delay the report: the primary and the standby are checked at different moments, so a
        // brief lag may be spurious.
        .grace = limits.period / 2};
}

class cluster_inspector {
public:
    cluster_inspector(const configuration& conf, const ha::cluster_view& view,
                      const ha::cluster_evidence& evidence, const ha::cluster_record& record)
        : conf_(conf),
          view_(view),
          evidence_(evidence),
          record_(record)
    {
    }

    std::vector<problem> run()
    {
        inspect_outage();
        append(problems_, find_paused_failover(conf_, record_));
        for (const auto& each : record_.events) {
            // inspect_outage() has already reported the event "no primary".
            if (each.outcome == ha::failover_record::blocked && each.kind != "no primary")
                problems_.push_back(problem_of_event(each));
        }
        if (conf_.cluster.compares_histories()) inspect_roles();
        for (const auto& node : view_.nodes) {
            const auto* const server = evidence_.find(node.id);
            if (server && (server->was_probed() || !node.is_valid())) inspect_server(node, *server);
        }
        inspect_replication();
        for (auto& each : problems_) {
            each.hint = hint_for_manager(conf_, each.hint);
            if (!conf_.values.pcp_rejoin_user.empty() && each.hint.contains("pgtorii rejoin"))
                each.hint += " On a host that pgtorii init has set up, each start of PostgreSQL "
                             "runs rejoin, and pgtorii-rejoin.service restarts a former primary.";
            if (is_transient(each))
                each.grace = std::max<clock::duration>(each.grace, transient_grace);
        }
        return std::move(problems_);
    }

private:
    static constexpr std::chrono::seconds transient_grace{30};

    /// Returns true if a successful change of primary passes through this state, so that it is a
    /// problem only if it lasts. Standbys are repointed and attached after the promotion.
    bool is_transient(const problem& found) const
    {
        if (record_.plan.is_active() && record_.plan.is_switchover)
            return found.code != "failover_blocked";
        const auto* const server = evidence_.find(found.node);
        if (!server || !server->is_standby()) return false;
        const auto& node = record_.node(found.node);
        const bool is_rejoining = node.needs_repointing || node.needs_follow_command ||
                                  node.state == ha::node_state::former_primary;
        return found.code == "standby_sealed" ||
               (is_rejoining &&
                (found.code == "standby_not_streaming" || found.code == "node_down"));
    }

    void inspect_outage()
    {
        const auto& outage = view_.outage;
        if (outage.detail.empty()) return;
        const auto* const primary = evidence_.find(record_.primary);
        const bool is_certain = outage.stalled_since && primary && primary->is_lost;
        problems_.push_back({.code = "no_primary",
                             .level = severity::error,
                             .message = "no primary is available, so writes wait or fail",
                             .detail = outage.detail,
                             .hint = outage.hint.empty()
                                         ? "See pgtorii history, and run pgtorii check."
                                         : outage.hint,
                             .grace = is_certain ? clock::duration{} : ha::outage::grace});
    }

    void inspect_roles()
    {
        auto same_cluster = evidence_;
        for (auto& each : same_cluster.servers)
            each.answers = each.answers && !ha::is_foreign(record_, each.facts);
        append(problems_, find_extra_primaries(same_cluster, record_));
    }

    problem down_discovered_node(const ha::node_view& node, const ha::server_evidence& server) const
    {
        auto found = down_node(node, server);
        if (server.is_detached) return found;
        if (server.answers && node.id != record_.primary)
            found =
                find_unverified_standby(server, evidence_.find(record_.primary)).value_or(found);
        // Delay the report: a server that is removed on purpose may stop before backend_discovery
        // stops listing it.
        found.grace = std::chrono::seconds{1} + 4 * conf_.cluster.discovery_period;
        return found;
    }

    void inspect_server(const ha::node_view& node, const ha::server_evidence& server)
    {
        const bool has_problem = std::ranges::count(problems_, node.id, &problem::node) > 0;
        if (!has_problem &&
            (node.status == ha::node_status::down || node.is_failing || server.is_restart_overdue))
            problems_.push_back(node.is_discovered ? down_discovered_node(node, server)
                                                   : down_node(node, server));
        else if (server.is_absent && server.is_unverified)
            problems_.push_back(
                {.code = "sr_check_failed",
                 .level = severity::error,
                 .node = node.id,
                 .message = "the role and replication lag of this server are unknown",
                 .detail =
                     "It passes its health check, but the replication check does not complete.",
                 .hint = "Run pgtorii check, and look for the sessions of sr_check_user in "
                         "pg_stat_activity."});
        if (server.rejection)
            problems_.push_back(rejected_login(conf_, node.id, {purpose::role, server.config.login},
                                               *server.rejection));
        if (server.health_rejection)
            problems_.push_back(rejected_login(conf_, node.id,
                                               {purpose::health, server.config.health_login},
                                               *server.health_rejection));
        append(problems_, find_slot_problems(conf_, server, record_));
    }

    void inspect_replication()
    {
        const auto* const primary = evidence_.find(record_.primary);
        // Skip these checks while the primary is down, because no standby can stream from it.
        if (conf_.cluster.mode != config::clustering_mode::streaming_replication || !primary ||
            !primary->has_facts || primary->is_absent || primary->is_closed)
            return;
        if (primary->answers) append(problems_, find_missing_privilege(conf_, *primary));
        append(problems_, find_read_only_primary(*primary));
        for (const auto& node : view_.nodes) {
            const auto* const standby = evidence_.find(node.id);
            if (!standby || standby == primary || !standby->is_standby()) continue;
            append(problems_, find_broken_stream(*standby, &primary->config));
            append(problems_, find_replay_problems(*standby, primary, record_));
            if (node.is_valid()) append(problems_, find_lag(conf_.cluster.delay, node));
            if (conf_.cluster.compares_histories()) inspect_upstream(*standby, *primary);
        }
        if (conf_.cluster.failover.promotes() && primary->answers) inspect_candidates();
    }

    void inspect_upstream(const ha::server_evidence& standby, const ha::server_evidence& primary)
    {
        const auto* const sender = ha::sender_of(record_, evidence_, standby);
        if (!sender || sender == &primary || !sender->is_writable()) return;
        problems_.push_back(
            {.code = "standby_not_streaming",
             .level = severity::error,
             .node = standby.id(),
             .message = "standby does not follow the primary",
             .detail =
                 fmt::format("It streams from node {}, a former or false primary.", sender->id()),
             .hint = fmt::format(
                 "Point its primary_conninfo to {}, port {}, or run pgtorii rejoin on its host.",
                 primary.config.hostname, primary.config.port)});
    }

    void inspect_candidates()
    {
        if (auto none = find_zero_priorities(evidence_)) return append(problems_, std::move(none));
        bool has_others = false;
        for (const auto& each : evidence_.servers) {
            if (!each.config.is_configured || each.id() == record_.primary) continue;
            has_others = true;
            const bool has_diverged = record_.node(each.id()).history == ha::node_history::diverged;
            if (!each.was_probed()) return;
            if (is_candidate(each) && !each.is_detached && !has_diverged) {
                const auto forecast = forecast_of(conf_, evidence_, record_);
                return append(problems_, find_failover_obstacle(conf_, forecast, record_));
            }
        }
        if (!has_others) return;
        problems_.push_back({.code = "no_failover_candidate",
                             .message = "no standby will be promoted automatically",
                             .detail =
                                 "Each other server is unavailable, detached, diverged or not a "
                                 "standby, or has priority 0.",
                             .hint = "Start, attach or rejoin a standby."});
    }

    const configuration& conf_;
    const ha::cluster_view& view_;
    const ha::cluster_evidence& evidence_;
    const ha::cluster_record& record_;
    std::vector<problem> problems_;
};

}  // namespace

std::vector<problem> find_cluster_problems(const configuration& conf, const ha::cluster_view& view,
                                           const ha::cluster_evidence& evidence,
                                           const ha::cluster_record& record)
{
    return cluster_inspector{conf, view, evidence, record}.run();
}

}  // namespace pgtorii::admin::problems
