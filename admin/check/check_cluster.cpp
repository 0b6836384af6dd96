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
int children_that_fit(config::settings values, const ha::node_view& node, int instance_count)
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
    cluster_checker(const configuration& of, const cluster_facts& facts,
                    const ha::cluster_record& record)
        : of_(of),
          record_(record),
          seen_(evidence_of(of, facts))
    {
        for (const auto& each : facts.servers) {
            if (each.look.seen.verdict == ha::verdict::answered) servers_.push_back(&each);
        }
        is_whole_ = servers_.size() == facts.servers.size();
    }

    std::vector<diagnostic> take()
    {
        check_budgets();
        const bool is_streaming =
            of_.values.backend_clustering_mode == config::clustering_mode::streaming_replication;
        if (!is_streaming || servers_.empty()) return std::move(found_);
        drop_foreign();
        drop_repeated();
        for (auto& each : seen_.servers)
            each.answers = std::ranges::count(servers_, each.id(), &server_facts::node) > 0;
        check_roles();
        const auto& asked = *seen_.find((primary_ ? primary_ : servers_.front())->node);
        if (const auto missing = problems::find_missing_privilege(of_, asked)) say(*missing);
        if (const auto read_only = problems::find_read_only_primary(asked)) say(*read_only);
        for (const auto* each : servers_) check_standby(*each);
        for (const auto* each : servers_) check_feedback(each);
        return std::move(found_);
    }

private:
    using server = const server_facts*;

    static const ha::server_facts& told_by(server which) { return which->look.seen.facts; }

    void say(severity level, std::string place, std::string_view message, std::string_view hint)
    {
        found_.push_back(finding(level, std::move(place), message, hint));
    }
    void say(severity level, server on, std::string_view message, std::string_view hint)
    {
        say(level, place_of(of_.node(on->node)), message, hint);
    }
    void say(const problems::problem& item) { found_.push_back(as_finding(of_, item, of_.file)); }

    void check_budgets()
    {
        const auto members =
            std::ranges::count(of_.values.watchdog_nodes, true, &config::watchdog_node::configured);
        const int instances = of_.values.use_watchdog ? std::max(1, static_cast<int>(members)) : 1;
        for (const auto* each : servers_) {
            ha::node_view node;
            node.id = each->node;
            node.connection_count_max = told_by(each).connection_count_max;
            const auto shortage = core::find_budget_shortage(of_.values, node, instances);
            if (!shortage) continue;
            auto why = shortage->detail;
            if (why.ends_with('.')) why.pop_back();
            const bool is_listed = !of_.values.node_connection_limit_list.empty();
            const int fitting = is_listed ? 0 : children_that_fit(of_.values, node, instances);
            const auto advice =
                fitting > 0 ? fmt::format("Set num_init_children = {}. Alternatively: ", fitting)
                            : "";
            say(severity::warning, each, fmt::format("{}: {}", shortage->message, why),
                advice + shortage->hint +
                    (instances > 1
                         ? " A watchdog node without clients opens only its own connections."
                         : ""));
        }
    }

    void check_feedback(server standby)
    {
        if (!standby->replication.lacks_feedback || standby->replication.has_unlimited_delay ||
            !of_.values.load_balance_mode || of_.node(standby->node).weight <= 0)
            return;
        say(severity::warning, standby,
            "hot_standby_feedback is off, so long reads and cursors on this standby can fail with "
            "SQLSTATE 40001",
            "Set hot_standby_feedback = on in its postgresql.conf, and reload it.");
    }

    /// Reports and excludes the servers whose system identifier differs from that of the majority.
    void drop_foreign()
    {
        std::map<std::uint64_t, std::size_t> counts;
        for (const auto* each : servers_) ++counts[told_by(each).system_identifier];
        counts.erase(0);  // the identifier is unknown
        if (counts.size() < 2) return;
        const auto most = std::ranges::max_element(servers_, {}, [&](server each) {
            const auto count = counts.find(told_by(each).system_identifier);
            return count == counts.end() ? 0 : count->second;
        });
        const auto* const model = *most;
        const auto system = told_by(model).system_identifier;
        std::erase_if(servers_, [&](server each) {
            const auto own = told_by(each).system_identifier;
            if (own == 0 || own == system) return false;
            say(severity::error, each,
                fmt::format("server is not in the same cluster as node {}: its system identifier "
                            "is {}, expected {}",
                            model->node, own, system),
                of_.node(each->node).is_discovered
                    ? "Remove it from the source of backend_discovery, or rebuild it as a standby."
                    : fmt::format("Rebuild it from node {0} with pg_basebackup, or correct "
                                  "backend_hostname{1} and backend_port{1}.",
                                  model->node, each->node));
            return true;
        });
    }

    /// Reports and excludes a server that is configured under a second node ID.
    void drop_repeated()
    {
        std::map<std::string, int> known;
        std::erase_if(servers_, [&](server each) {
            const auto& facts = told_by(each);
            if (facts.start_time.empty() || facts.system_identifier == 0) return false;
            const auto [first, is_new] = known.emplace(facts.start_time, each->node);
            if (is_new) return false;
            say(severity::error, each,
                fmt::format("server is also configured as node {}", first->second),
                fmt::format("Correct backend_hostname{0} and backend_port{0}.", each->node));
            return true;
        });
    }

    void check_roles()
    {
        const auto extra = problems::find_extra_primaries(seen_, record_);
        for (const auto* each : servers_) {
            const bool is_extra =
                std::ranges::count(extra, each->node, &problems::problem::node) > 0;
            if (!primary_ && !told_by(each).in_recovery && !is_extra) primary_ = each;
        }
        const bool is_fixed =
            std::ranges::any_of(of_.cluster.nodes, &ha::node_config::always_primary);
        if (is_fixed) return;
        for (const auto& each : extra) say(each);
        // A server that does not respond may be the primary, and has already been reported.
        if (!primary_ && is_whole_) {
            say(severity::error, of_.file, "there is no primary: all servers are standbys",
                "Run SELECT pg_promote() on the standby that should become the primary.");
        }
    }

    void check_standby(const server_facts& standby)
    {
        const auto& facts = told_by(&standby);
        if (!facts.in_recovery) return;
        if (facts.lsn == 0 && standby.look.seen.unsupported != 0) {
            if (of_.node(standby.node).is_discovered &&
                of_.values.backend_discovery == config::discovery_source::query)
                return say(severity::notice, &standby,
                           "standby reports no WAL position: it is not used for causal reads or "
                           "the query cache, and only backend_discovery_query can report its lag",
                           {});
            return say(severity::warning, &standby,
                       "standby reports no WAL position: its replication lag is unknown, and it is "
                       "not used for causal reads or the query cache",
                       "This is expected on Amazon Aurora. Otherwise, grant sr_check_user "
                       "permission to call the WAL functions.");
        }
        if (standby.look.seen.unsupported != 0) return;
        const auto* const primary = primary_ ? &of_.node(primary_->node) : nullptr;
        if (const auto broken = problems::find_broken_stream(*seen_.find(standby.node), primary))
            return say(*broken);
        // With synchronous_mode, check_synchronous() reports a wrong name as an error.
        if (primary_ && !of_.cluster.failover.owns_standby_names()) check_name(standby);
    }

    void check_name(const server_facts& standby)
    {
        const auto& name = of_.node(standby.node).application_name;
        const auto& rows = told_by(primary_).receivers;
        // The standby may be cascading, so search the WAL receivers of all servers.
        const bool is_there = std::ranges::any_of(servers_, [&](server each) {
            return std::ranges::find(told_by(each).receivers, name,
                                     &ha::replication_row::application_name) !=
                   told_by(each).receivers.end();
        });
        if (name.empty() || is_there || of_.node(standby.node).is_discovered) return;
        constexpr std::size_t told_max = 10;
        std::vector<std::string> there;
        std::vector<std::string> free;  // names that no node is configured with
        for (const auto& row : rows) {
            if (there.size() < told_max) there.push_back(config::in_quotes(row.application_name));
            const bool is_taken = std::ranges::any_of(of_.cluster.nodes, [&](const auto& node) {
                return node.application_name == row.application_name;
            });
            if (!is_taken) free.push_back(row.application_name);
        }
        const auto parameter = fmt::format("backend_application_name{}", standby.node);
        const auto other_way = fmt::format("set application_name={} in primary_conninfo of node {}",
                                           name, standby.node);
        say(severity::warning, of_.file,
            fmt::format("{} = '{}' matches no standby: pg_stat_replication of node {} has {}",
                        parameter, name, primary_->node,
                        there.empty() ? "no rows" : fmt::format("{}", fmt::join(there, ", "))),
            free.size() == 1
                ? fmt::format("Set {} = '{}', or {}.", parameter, free.front(), other_way)
                : fmt::format("Set the parameter to one of these names, or {}.", other_way));
    }

    const configuration& of_;
    const ha::cluster_record& record_;
    ha::cluster_evidence seen_;
    std::vector<server> servers_;  // the servers that respond
    bool is_whole_ = true;
    server primary_ = nullptr;
    std::vector<diagnostic> found_;
};

}  // namespace

std::vector<diagnostic> check_cluster(const configuration& of, const cluster_facts& facts,
                                      const ha::cluster_record& record)
{
    return cluster_checker{of, facts, record}.take();
}

std::vector<diagnostic> check_cache(const configuration& of, const cluster_facts& facts)
{
    if (facts.memcached_failure.empty()) return {};
    return {finding(
        severity::warning, of.file,
        fmt::format("could not connect to memcached on \"{}:{}\", so no result is cached: {}",
                    of.values.memqcache_memcached_host, of.values.memqcache_memcached_port,
                    facts.memcached_failure),
        "Start memcached, or correct memqcache_memcached_host and memqcache_memcached_port.")};
}

std::vector<diagnostic> check_pooling(const configuration& of, const cluster_facts& facts)
{
    if (facts.login_trigger_databases.empty()) return {};
    return {finding(severity::warning, place_of(of.node(facts.asked_node)),
                    fmt::format("connections are not pooled, and results are not cached, in "
                                "databases with a login event trigger: {}",
                                shortened(facts.login_trigger_databases)),
                    "Set num_init_children high enough for all their clients, or replace the "
                    "trigger with ALTER ROLE ... SET.")};
}

std::vector<diagnostic> check_recovery(const configuration& of, const cluster_facts& facts)
{
    std::vector<diagnostic> found;
    if (!facts.recovery) return found;
    const auto& node = of.node(facts.asked_node);
    const auto& told = *facts.recovery;
    const auto user = ha::login_of_recovery(of.values);
    const auto say = [&](std::string_view message, std::string_view hint) {
        found.push_back(finding(severity::error, place_of(node), message, hint));
    };
    if (told.is_superuser == false) {
        say(fmt::format("online recovery will fail: recovery_user {} is not a superuser",
                        config::in_quotes(user.user)),
            fmt::format("Run ALTER ROLE {} SUPERUSER on this node.", sql_name(user.user)));
    }
    if (told.has_functions == false) {
        say(fmt::format("online recovery will fail: database {} lacks the function pgpool_recovery "
                        "or pgpool_remote_start",
                        config::in_quotes(user.database)),
            fmt::format("Run CREATE EXTENSION pgpool_recovery in that database, or ALTER EXTENSION "
                        "pgpool_recovery UPDATE if an older version is installed."));
    }
    const auto check_script = [&](std::optional<bool> is_there, std::string_view name) {
        if (is_there != false) return;
        say(fmt::format("online recovery will fail: the data directory has no script {}",
                        config::in_quotes(name)),
            "Install the script there, and make it executable by the user that runs PostgreSQL.");
    };
    check_script(told.has_first_stage, of.values.recovery_1st_stage_command);
    check_script(told.has_remote_start, "pgpool_remote_start");
    return found;
}

}  // namespace pgtorii::admin::check
