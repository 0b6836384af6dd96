#include "admin/check/check_cluster.hpp"

#include "admin/check/check_findings.hpp"
#include "config/text/text.hpp"
#include "core/links/connection_budget.hpp"
#include "ha/recovery/recovery_plan.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <map>
#include <string>
#include <string_view>

namespace pgtorii::admin::check {

namespace {

using config::diagnostic;
using config::severity;

/// Returns the highest num_init_children that fits the server's connection limit, or 0 if none
/// does.
int max_num_init_children(config::settings values, const ha::node_view& node, int instance_count)
{
    int fits = 0;
    int too_many = values.num_init_children;
    while (fits + 1 < too_many) {
        values.num_init_children = fits + (too_many - fits) / 2;
        if (core::find_budget_shortage(values, node, instance_count))
            too_many = values.num_init_children;
        else
            fits = values.num_init_children;
    }
    return fits;
}

/// Checks the connection limits, roles and replication of the servers that respond.
class cluster_checker {
public:
    cluster_checker(const configuration& conf, const cluster_facts& facts,
                    const ha::cluster_record& record)
        : conf_(conf),
          record_(record),
          evidence_(evidence_of(conf, facts))
    {
        for (const auto& each : facts.servers) {
            if (each.role_check.observed.verdict == ha::verdict::answered)
                servers_.push_back(&each);
        }
        all_respond_ = servers_.size() == facts.servers.size();
    }

    std::vector<diagnostic> run()
    {
        check_connection_limits();
        const bool is_streaming =
            conf_.values.backend_clustering_mode == config::clustering_mode::streaming_replication;
        if (!is_streaming || servers_.empty()) return std::move(findings_);
        drop_other_clusters();
        drop_duplicates();
        for (auto& each : evidence_.servers)
            each.answers = std::ranges::count(servers_, each.id(), &server_facts::node) > 0;
        check_roles();
        const auto& queried_server =
            *evidence_.find((primary_ ? primary_ : servers_.front())->node);
        if (const auto missing = problems::find_missing_privilege(conf_, queried_server))
            report(*missing);
        if (const auto read_only = problems::find_read_only_primary(queried_server))
            report(*read_only);
        for (const auto* each : servers_) check_standby(*each);
        for (const auto* each : servers_) check_feedback(each);
        return std::move(findings_);
    }

private:
    using server = const server_facts*;

    static const ha::server_facts& facts_of(server which)
    {
        return which->role_check.observed.facts;
    }

    void report(severity level, std::string place, std::string_view message, std::string_view hint)
    {
        findings_.push_back(finding(level, std::move(place), message, hint));
    }
    void report(severity level, server target_server, std::string_view message,
                std::string_view hint)
    {
        report(level, place_of(conf_.node(target_server->node)), message, hint);
    }
    void report(const problems::problem& item)
    {
        findings_.push_back(as_finding(conf_, item, conf_.file));
    }

    void check_connection_limits()
    {
        const auto watchdog_node_count = std::ranges::count(conf_.values.watchdog_nodes, true,
                                                            &config::watchdog_node::configured);
        const int instances =
            conf_.values.use_watchdog ? std::max(1, static_cast<int>(watchdog_node_count)) : 1;
        for (const auto* each : servers_) {
            ha::node_view node;
            node.id = each->node;
            node.connection_count_max = facts_of(each).connection_count_max;
            const auto shortage = core::find_budget_shortage(conf_.values, node, instances);
            if (!shortage) continue;
            auto why = shortage->detail;
            if (why.ends_with('.')) why.pop_back();
            const bool has_node_limits = !conf_.values.node_connection_limit_list.empty();
            const int fitting =
                has_node_limits ? 0 : max_num_init_children(conf_.values, node, instances);
            const auto advice =
                fitting > 0 ? fmt::format("Set num_init_children = {}. Alternatively: ", fitting)
                            : "";
            report(severity::warning, each, fmt::format("{}: {}", shortage->message, why),
                   advice + shortage->hint +
                       (instances > 1
                            ? " A watchdog node without clients opens only its own connections."
                            : ""));
        }
    }

    void check_feedback(server standby)
    {
        const auto& survey = standby->survey;
        if (!conf_.cluster.compares_histories() || !facts_of(standby).in_recovery ||
            !survey.is_known || survey.settings.contains("hot_standby_feedback") ||
            survey.has_unlimited_replay_delay() || !conf_.values.load_balance_mode ||
            conf_.node(standby->node).weight <= 0)
            return;
        report(
            severity::warning, standby,
            "hot_standby_feedback is off, so long reads and cursors on this standby can fail with "
            "SQLSTATE 40001",
            "Set hot_standby_feedback = on in its postgresql.conf, and reload it.");
    }

    /// Reports and excludes the servers whose system identifier differs from that of the majority.
    void drop_other_clusters()
    {
        std::map<std::uint64_t, std::size_t> counts;
        for (const auto* each : servers_) ++counts[facts_of(each).system_identifier];
        counts.erase(0);  // the identifier is unknown
        if (counts.size() < 2) return;
        const auto majority = std::ranges::max_element(servers_, {}, [&](server each) {
            const auto count = counts.find(facts_of(each).system_identifier);
            return count == counts.end() ? 0 : count->second;
        });
        const auto* const reference = *majority;
        const auto system = facts_of(reference).system_identifier;
        std::erase_if(servers_, [&](server each) {
            const auto identifier = facts_of(each).system_identifier;
            if (identifier == 0 || identifier == system) return false;
            report(
                severity::error, each,
                fmt::format("server is not in the same cluster as node {}: its system identifier "
                            "is {}, expected {}",
                            reference->node, identifier, system),
                conf_.node(each->node).is_discovered
                    ? "Remove it from the source of backend_discovery, or rebuild it as a standby."
                    : fmt::format("Rebuild it from node {0} with pg_basebackup, or correct "
                                  "backend_hostname{1} and backend_port{1}.",
                                  reference->node, each->node));
            return true;
        });
    }

    /// Reports and excludes a server that is configured under a second node ID.
    void drop_duplicates()
    {
        std::map<std::string, int> known;
        std::erase_if(servers_, [&](server each) {
            const auto& facts = facts_of(each);
            if (facts.start_time.empty() || facts.system_identifier == 0) return false;
            const auto [first, is_new] = known.emplace(facts.start_time, each->node);
            if (is_new) return false;
            report(severity::error, each,
                   fmt::format("server is also configured as node {}", first->second),
                   fmt::format("Correct backend_hostname{0} and backend_port{0}.", each->node));
            return true;
        });
    }

    void check_roles()
    {
        const auto extra = problems::find_extra_primaries(evidence_, record_);
        for (const auto* each : servers_) {
            const bool is_extra =
                std::ranges::count(extra, each->node, &problems::problem::node) > 0;
            if (!primary_ && !facts_of(each).in_recovery && !is_extra) primary_ = each;
        }
        const bool has_fixed_primary =
            std::ranges::any_of(conf_.cluster.nodes, &ha::node_config::always_primary);
        if (has_fixed_primary) return;
        for (const auto& each : extra) report(each);
        // Report a missing primary only if all servers respond. One that does not may be the
        // primary, and has already been reported.
        if (!primary_ && all_respond_) {
            report(severity::error, conf_.file, "there is no primary: all servers are standbys",
                   "Run SELECT pg_promote() on the standby that should become the primary.");
        }
    }

    void check_standby(const server_facts& standby)
    {
        const auto& facts = facts_of(&standby);
        if (!facts.in_recovery) return;
        if (facts.lsn == 0 && standby.role_check.observed.unsupported != 0) {
            if (conf_.node(standby.node).is_discovered &&
                conf_.values.backend_discovery == config::discovery_source::query)
                return report(
                    severity::notice, &standby,
                    "standby reports no WAL position: it is not used for causal reads or "
                    "the query cache, and only backend_discovery_query can report its lag",
                    {});
            return report(
                severity::warning, &standby,
                "standby reports no WAL position: its replication lag is unknown, and it is "
                "not used for causal reads or the query cache",
                "This is expected on Amazon Aurora. Otherwise, grant sr_check_user "
                "permission to call the WAL functions.");
        }
        if (standby.role_check.observed.unsupported != 0) return;
        const auto* const primary = primary_ ? &conf_.node(primary_->node) : nullptr;
        if (const auto broken =
                problems::find_broken_stream(*evidence_.find(standby.node), primary))
            return report(*broken);
        // With synchronous_mode, the rule wrong_standby_name reports a wrong application_name as an
        // error.
        if (primary_ && !conf_.cluster.failover.owns_standby_names()) check_name(standby);
    }

    /// Warns if the standby's backend_application_name is in no server's pg_stat_replication.
    void check_name(const server_facts& standby)
    {
        const auto& name = conf_.node(standby.node).application_name;
        const auto& rows = facts_of(primary_).receivers;
        // The standby may be cascading, so search the WAL receivers of all servers.
        const bool exists = std::ranges::any_of(servers_, [&](server each) {
            return std::ranges::contains(facts_of(each).receivers, name,
                                         &ha::replication_row::application_name);
        });
        if (name.empty() || exists || conf_.node(standby.node).is_discovered) return;
        constexpr std::size_t listed_name_count_max = 10;
        std::vector<std::string> receiver_names;
        std::vector<std::string> unused_names;  // names that no node is configured with
        for (const auto& row : rows) {
            if (receiver_names.size() < listed_name_count_max)
                receiver_names.push_back(config::in_quotes(row.application_name));
            const bool is_taken = std::ranges::any_of(conf_.cluster.nodes, [&](const auto& node) {
                return node.application_name == row.application_name;
            });
            if (!is_taken) unused_names.push_back(row.application_name);
        }
        const auto parameter = fmt::format("backend_application_name{}", standby.node);
        const auto alternative = fmt::format(
            "set application_name={} in primary_conninfo of node {}", name, standby.node);
        report(
            severity::warning, conf_.file,
            fmt::format("{} = '{}' matches no standby: pg_stat_replication of node {} has {}",
                        parameter, name, primary_->node,
                        receiver_names.empty()
                            ? "no rows"
                            : fmt::format("{}", fmt::join(receiver_names, ", "))),
            unused_names.size() == 1
                ? fmt::format("Set {} = '{}', or {}.", parameter, unused_names.front(), alternative)
                : fmt::format("Set the parameter to one of these names, or {}.", alternative));
    }

    const configuration& conf_;
    const ha::cluster_record& record_;
    ha::cluster_evidence evidence_;
    std::vector<server> servers_;  // the servers that respond
    bool all_respond_ = true;
    server primary_ = nullptr;
    std::vector<diagnostic> findings_;
};

}  // namespace

std::vector<diagnostic> check_cluster(const configuration& conf, const cluster_facts& facts,
                                      const ha::cluster_record& record)
{
    return cluster_checker{conf, facts, record}.run();
}

std::vector<diagnostic> check_cache(const configuration& conf, const cluster_facts& facts)
{
    if (facts.memcached_failure.empty()) return {};
    return {finding(
        severity::warning, conf.file,
        fmt::format("could not connect to memcached on \"{}:{}\", so no result is cached: {}",
                    conf.values.memqcache_memcached_host, conf.values.memqcache_memcached_port,
                    facts.memcached_failure),
        "Start memcached, or correct memqcache_memcached_host and memqcache_memcached_port.")};
}

std::vector<diagnostic> check_pooling(const configuration& conf, const cluster_facts& facts)
{
    if (facts.login_trigger_databases.empty()) return {};
    return {finding(severity::warning, place_of(conf.node(facts.queried_node)),
                    fmt::format("connections are not pooled, and results are not cached, in "
                                "databases with a login event trigger: {}",
                                shortened(facts.login_trigger_databases)),
                    "Set num_init_children high enough for all their clients, or replace the "
                    "trigger with ALTER ROLE ... SET.")};
}

std::vector<diagnostic> check_recovery(const configuration& conf, const cluster_facts& facts)
{
    std::vector<diagnostic> found;
    if (!facts.recovery) return found;
    const auto& node = conf.node(facts.queried_node);
    const auto& recovery = *facts.recovery;
    const auto user = ha::login_of_recovery(conf.values);
    const auto report = [&](std::string_view message, std::string_view hint) {
        found.push_back(finding(severity::error, place_of(node), message, hint));
    };
    if (recovery.is_superuser == false) {
        report(fmt::format("online recovery will fail: recovery_user {} is not a superuser",
                           config::in_quotes(user.user)),
               fmt::format("Run ALTER ROLE {} SUPERUSER on this node.", sql_name(user.user)));
    }
    if (recovery.has_functions == false) {
        report(
            fmt::format("online recovery will fail: database {} lacks the function pgpool_recovery "
                        "or pgpool_remote_start",
                        config::in_quotes(user.database)),
            fmt::format("Run CREATE EXTENSION pgpool_recovery in that database, or ALTER EXTENSION "
                        "pgpool_recovery UPDATE if an older version is installed."));
    }
    const auto check_script = [&](std::optional<bool> exists, std::string_view name) {
        if (exists != false) return;
        report(
            fmt::format("online recovery will fail: the data directory has no script {}",
                        config::in_quotes(name)),
            "Install the script there, and make it executable by the user that runs PostgreSQL.");
    };
    check_script(recovery.has_first_stage_script, conf.values.recovery_1st_stage_command);
    check_script(recovery.has_remote_start_script, "pgpool_remote_start");
    return found;
}

}  // namespace pgtorii::admin::check
