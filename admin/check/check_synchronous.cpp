#include "admin/check/check_synchronous.hpp"

#include "admin/problems/server_problems.hpp"
#include "ha/record/replication.hpp"
#include "ha/record/standby_names.hpp"
#include "ha/record/synchronous.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <utility>

namespace pgtorii::admin::check {
namespace {

using config::severity;

class synchronous_checker {
public:
    synchronous_checker(const configuration& conf, const cluster_facts& facts,
                        const ha::cluster_record& stored)
        : conf_(conf),
          rules_(conf.cluster.failover),
          facts_(facts),
          evidence_(evidence_of(conf, facts))
    {
        for (const auto& node : conf.cluster.nodes)
            names_.edit(node.id).name = stored.node(node.id).name;
    }

    std::vector<config::diagnostic> run()
    {
        check_reloads();
        if (conf_.values.synchronous_mode != config::sync_mode::off)
            check_mode();
        else if (rules_.is_managed)
            check_static_setting();
        return std::move(findings_);
    }

private:
    using server = ha::server_evidence;

    static std::string standby_names_setting(const server& node)
    {
        return node.facts.synchronous_names.value_or("");
    }
    static ha::standby_names synchronous_standbys_of(const server& node)
    {
        return ha::parse_standby_names(standby_names_setting(node));
    }
    static int required_confirmations(const server& node)
    {
        return node.facts.commits_locally ? 0 : synchronous_standbys_of(node).count;
    }

    void report(severity level, const server& node, std::string_view message, std::string_view hint)
    {
        findings_.push_back(finding(level, place_of(node.config), message, hint));
    }
    void reject(std::string_view message, std::string_view hint)
    {
        findings_.push_back(finding(severity::error, conf_.file, message, hint));
    }

    void check_reloads()
    {
        for (const auto& each : facts_.servers) {
            if (each.replication.reload_error.empty() || !rules_.seals_standbys()) continue;
            const auto found =
                problems::unreloadable_server(each.node, each.replication.reload_error);
            report(found.level, *evidence_.find(each.node), found.message + ": " + found.detail,
                   found.hint);
        }
    }

    void check_mode()
    {
        if (!rules_.is_managed)
            return reject("synchronous_mode requires streaming replication mode with "
                          "cluster_manager = builtin and without ALWAYS_PRIMARY",
                          "Set synchronous_mode = off, and configure synchronous replication in "
                          "the cluster manager or on the servers.");
        if (!rules_.promotes())
            reject("synchronous_mode requires automatic failover",
                   "Set auto_promote = on, or set failover_command.");
        check_node_names();
        for (const auto& each : facts_.servers) {
            const auto& node = *evidence_.find(each.node);
            if (node.answers) check_requirements(node, each.replication);
        }
        const auto standby_count = std::ranges::count_if(evidence_.servers, [](const server& each) {
            return each.is_standby() && !each.facts.has_apply_delay;
        });
        if (rules_.synchronous_mode == config::sync_mode::strict && standby_count < 2)
            findings_.push_back(
                finding(severity::warning, conf_.file,
                        "with synchronous_mode = strict, commits will wait if one server fails: "
                        "there are fewer than two running standbys without an apply delay",
                        "Start or add a standby, or set synchronous_mode = on."));
    }

    void check_node_names()
    {
        std::map<std::string, int> owners;
        for (const auto& node : conf_.cluster.nodes) {
            if (!node.is_configured) continue;
            const auto name = ha::normalized_name(node.application_name);
            const auto hint =
                fmt::format("Set backend_application_name{} to a unique name, and use it as "
                            "application_name in that node's primary_conninfo.",
                            node.id);
            if (name.empty() || name == "*")
                reject(fmt::format("synchronous_mode requires a name for node {}", node.id), hint);
            else if (const auto [owner, is_new] = owners.emplace(name, node.id); !is_new)
                reject(fmt::format("synchronous_mode requires unique names, but nodes {} and {} "
                                   "are both named \"{}\"",
                                   owner->second, node.id, name),
                       hint);
        }
    }

    void check_requirements(const server& node, const replication_facts& settings)
    {
        if (settings.version != 0 && settings.version < 130000)
            report(severity::error, node, "synchronous_mode requires PostgreSQL 13 or later",
                   "Upgrade the servers, or set synchronous_mode = off.");
        if (!node.facts.may_alter_system)
            report(severity::error, node, "synchronous_mode cannot run ALTER SYSTEM on this node",
                   "Make sr_check_user a superuser, and enable allow_alter_system.");
        if (node.facts.commits_locally || settings.synchronous_commit == "remote_write")
            report(severity::warning, node,
                   fmt::format(
                       "synchronous_mode does not protect commits with synchronous_commit = {}",
                       settings.synchronous_commit),
                   "Set synchronous_commit = on on this node.");
        const auto& name = node.config.application_name;
        const auto is_same = [&](const std::string& other) {
            return ha::normalized_name(other) == ha::normalized_name(name);
        };
        if (name.empty()) return;
        if (const auto issue = problems::find_wrong_standby_name(conf_, node))
            report(issue->level, node, issue->message + ": " + issue->detail, issue->hint);
        std::ptrdiff_t use_count = 0;
        for (const auto& each : evidence_.servers)
            use_count += std::ranges::count_if(each.facts.receivers, is_same,
                                               &ha::replication_row::application_name);
        if (use_count > (node.is_standby() ? 1 : 0))
            report(severity::error, node,
                   fmt::format("synchronous_mode requires unique names, but another WAL receiver "
                               "uses this node's name \"{}\"",
                               name),
                   "Find it in pg_stat_replication, and change its application_name.");
    }

    void check_static_setting()
    {
        const auto primary = std::ranges::find_if(evidence_.servers, &server::is_writable);
        if (primary == evidence_.servers.end()) return;
        check_standby_failure(*primary);
        if (rules_.promotes() && !rules_.requires_proof()) check_external_standbys(*primary);
        for (const auto& each : evidence_.servers) {
            if (!rules_.promotes() || !is_candidate(each)) continue;
            check_commits_after_failover(*primary, each);
            if (required_confirmations(each) < required_confirmations(*primary))
                report_weaker_setting(*primary, each);
        }
    }

    /// Warns if commits wait now, or would after the failure of one standby. Only the standbys that
    /// stream directly from the primary confirm commits.
    void check_standby_failure(const server& primary)
    {
        const int needed = required_confirmations(primary);
        const auto listed = synchronous_standbys_of(primary);
        std::vector<std::string> names;
        for (const auto& row : primary.facts.receivers) {
            // A receiver that reports no flush position is async, whatever its name.
            if (listed.matches(row.application_name) && row.sync_state != "async")
                names.push_back(row.application_name);
        }
        if (needed == 0 || std::ssize(names) > needed) return;
        const auto effect = std::ssize(names) < needed
                                ? "commits wait: too few"
                                : fmt::format("commits will wait if standby \"{}\" fails: no other",
                                              fmt::join(names, "\" or \""));
        report(severity::warning, primary,
               fmt::format(
                   "{} standbys in synchronous_standby_names = '{}' stream directly from this node",
                   effect, standby_names_setting(primary)),
               "Set synchronous_mode = on, or list another standby that streams from this node.");
    }

    void check_external_standbys(const server& primary)
    {
        auto record = names_;
        ha::track_synchronous_set(record, evidence_, primary);
        if (std::ssize(record.sync.externals) < std::max(record.sync.count, 1)) return;
        report(severity::warning, primary,
               fmt::format("a failover can lose synchronous commits: the synchronous standby "
                           "\"{}\" is not a backend",
                           record.sync.externals.front().name),
               "Set backend_application_nameN to the name of each node, and list only those in "
               "synchronous_standby_names, or set synchronous_mode = on. To block such a failover, "
               "set failover_synchronous_guard = on.");
    }

    /// Returns what can delay WAL replay on the standby, or "". It matters because a standby
    /// connects to a new primary only when it has replayed the WAL that it has.
    static std::string_view replay_obstacle(const server_facts& standby)
    {
        const auto& facts = standby.role_check.observed.facts;
        if (facts.has_apply_delay) return "recovery_min_apply_delay";
        if (facts.replay == ha::replay_activity::paused) return "pg_wal_replay_pause()";
        return standby.replication.has_unlimited_replay_delay ? "max_standby_streaming_delay = -1"
                                                              : "";
    }

    void check_commits_after_failover(const server& primary, const server& candidate)
    {
        const auto listed = synchronous_standbys_of(candidate);
        int undelayed_count = 0;
        std::vector<std::string> delayed;
        for (const auto& each : facts_.servers) {
            const auto name = ha::standby_name_of(names_, *evidence_.find(each.node));
            if (each.node == primary.id() || each.node == candidate.id() ||
                (!name.empty() && !listed.matches(name)))
                continue;
            if (const auto obstacle = replay_obstacle(each); obstacle.empty())
                ++undelayed_count;
            else
                delayed.push_back(
                    fmt::format("{} holds up replay on node {}", obstacle, each.node));
        }
        if (undelayed_count + std::ssize(delayed) < listed.count)
            report(severity::warning, candidate,
                   fmt::format("after a failover to this node, commits will wait: too few of the "
                               "remaining standbys match its synchronous_standby_names = '{}'",
                               standby_names_setting(candidate)),
                   "Set synchronous_mode = on, list the other standbys in "
                   "synchronous_standby_names on this node, or add a standby.");
        else if (undelayed_count < listed.count)
            report(severity::warning, candidate,
                   fmt::format("after a failover to this node, commits will wait while {}",
                               fmt::join(delayed, " and ")),
                   "Set synchronous_mode = on, remove the delay, or add a standby.");
    }

    void report_weaker_setting(const server& primary, const server& candidate)
    {
        const auto cause =
            candidate.facts.commits_locally
                ? "its synchronous_commit is local or off"
                : fmt::format("its synchronous_standby_names is '{}', but the primary's is '{}'",
                              standby_names_setting(candidate), standby_names_setting(primary));
        report(
            severity::warning, candidate,
            fmt::format("after a failover to this node, {}: {}",
                        required_confirmations(candidate) == 0
                            ? "replication will be asynchronous"
                            : "fewer standbys will confirm a commit",
                        cause),
            candidate.facts.commits_locally
                ? "Set synchronous_commit = on on this node."
                : "Set synchronous_standby_names on every server, or set synchronous_mode = on.");
    }

    const configuration& conf_;
    const ha::failover_config& rules_;
    const cluster_facts& facts_;
    ha::cluster_evidence evidence_;
    ha::cluster_record names_;  // holds only the application_name that each node had as a standby
    std::vector<config::diagnostic> findings_;
};

}  // namespace

std::vector<config::diagnostic> check_synchronous(const configuration& conf,
                                                  const cluster_facts& facts,
                                                  const ha::cluster_record& record)
{
    return synchronous_checker{conf, facts, record}.run();
}

}  // namespace pgtorii::admin::check
