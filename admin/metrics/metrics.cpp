#include "admin/metrics/metrics.hpp"

#include "admin/metrics/metrics_page.hpp"
#include "admin/metrics/pool_metrics.hpp"
#include "admin/show/node_names.hpp"
#include "admin/show/resident_memory.hpp"
#include "core/options/command_line.hpp"
#include "ha/view/cluster_config.hpp"

#include <chrono>
#include <set>
#include <sys/resource.h>
#include <unistd.h>

namespace pgtorii::admin {

namespace {

void add_watchdog(metrics_page& page, const ha::watchdog_report& report)
{
    if (!report.is_on) return;
    const auto add = [&page](std::string_view name, std::string_view help, std::uint64_t value) {
        page.begin(name, "gauge", help);
        page.add({}, value);
    };
    const std::chrono::duration<double> left = report.lease_left(clock::now());
    add("pgtorii_watchdog_leader", "Whether this watchdog node is the leader.", left.count() > 0);
    page.begin(
        "pgtorii_watchdog_lease_seconds", "gauge",
        "Time remaining on this watchdog node's leader lease, which is renewed continuously.");
    page.add({}, left.count());
    add("pgtorii_watchdog_term", "Term number of the latest leader election.", report.term);
    add("pgtorii_watchdog_escalated", "Whether this watchdog node holds the virtual IP.",
        report.is_escalated);
    add("pgtorii_watchdog_votes_needed", "Number of watchdog nodes required for a quorum.",
        report.votes_needed);
    add("pgtorii_watchdog_quorum",
        "Whether this watchdog node knows a leader, which needs a quorum.", report.leader >= 0);
    page.begin("pgtorii_watchdog_member_up", "gauge", "Whether a watchdog node is participating.");
    for (const auto& each : report.members)
        page.add({{"member", std::to_string(each.id)}}, std::uint64_t{each.problem_reason.empty()});
}

void add_problems(metrics_page& page, const std::vector<problems::problem>& current)
{
    // Problems that differ only in their subject, such as two replication slots of a node, share a
    // time series.
    std::set<std::tuple<std::string_view, std::string_view, int>> series;
    for (const auto& each : current) series.emplace(each.code, each.severity_name(), each.node);
    for (const auto& [code, level, node] : series)
        page.add(
            {{"code", code}, {"severity", level}, {"node", node < 0 ? "" : std::to_string(node)}},
            std::uint64_t{1});
}

/// A server and its node ID as a label value.
struct labelled_node {
    const ha::node_view* view;
    std::string id;
};

std::vector<labelled_node> nodes_of(const core::operations& proxy)
{
    std::vector<labelled_node> found;
    for (const auto& node : proxy.cluster()->view()->nodes) {
        if (node.port != 0) found.push_back({&node, std::to_string(node.id)});
    }
    return found;
}

double seconds_of(const timeval& time)
{
    return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_usec) / 1e6;
}

void add_process(metrics_page& page)
{
    page.begin("pgtorii_build_info", "gauge", "The version of pgtorii, as a label.");
    page.add({{"version", core::pgtorii_version}}, std::uint64_t{1});
    rusage used{};
    ::getrusage(RUSAGE_SELF, &used);
    page.begin("process_cpu_seconds_total", "counter", "CPU time of all threads.");
    page.add({}, seconds_of(used.ru_utime) + seconds_of(used.ru_stime));
    if (const auto resident = resident_page_count()) {
        const auto page_bytes = static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE));
        page.begin("process_resident_memory_bytes", "gauge", "Resident memory size in bytes.");
        page.add({}, *resident * page_bytes);
    }
}

void add_clients(metrics_page& page, const core::operations& proxy)
{
    using enum core::session_activity;
    const auto& stats = proxy.cluster()->figures();
    page.begin("pgtorii_clients", "gauge", "Connected clients by state.");
    page.add({{"state", "logging_in"}}, stats.session_count(logging_in));
    page.add({{"state", "active"}}, stats.session_count(serving));
    page.add({{"state", "idle"}}, stats.session_count(idle));
    page.add({{"state", "idle_in_transaction"}}, stats.session_count(idle_in_transaction));
    page.add({{"state", "leaving"}}, stats.session_count(leaving));
    page.begin("pgtorii_rejected_clients_total", "counter", "Clients rejected at login, by limit.");
    using core::client_limit;
    for (const auto limit :
         {client_limit::total, client_limit::login, client_limit::user, client_limit::database})
        page.add({{"limit", core::parameter_of(limit)}}, stats.rejected_count(limit));
    page.begin("pgtorii_cancel_requests_total", "counter",
               "Cancel requests of clients, by result.");
    for (std::uint8_t i = 0; const std::string_view name : core::cancel_result_names)
        page.add({{"result", name}}, stats.count_of(core::cancel_result{i++}));
    page.begin("pgtorii_proxy_headers_total", "counter", "PROXY protocol headers, by result.");
    for (std::uint8_t i = 0; const std::string_view name : core::proxy_result_names)
        page.add({{"result", name}}, stats.count_of(core::proxy_header_result{i++}));
    const auto waits = proxy.databases()->count_waits();
    page.begin("pgtorii_waiting_clients", "gauge", "Clients waiting for a server connection.");
    page.add({}, std::uint64_t{waits.waiting_sessions});
    page.begin("pgtorii_failed_checkouts_total", "counter",
               "Statements and logins that got no server connection from a full pool.");
    page.add({}, waits.failed_checkouts);
    page.begin("pgtorii_paused", "gauge", "Whether new transactions are held by PAUSE or KILL.");
    page.add({}, std::uint64_t{!proxy.databases()->paused_names().empty()});
    page.begin("pgtorii_client_wait_seconds", "histogram",
               "Time spent waiting for a server connection, for checkouts that had to wait.");
    page.add({}, stats.slot_waits());
    page.begin("pgtorii_pinned_clients", "gauge",
               "Clients pinned to a server connection in transaction or statement pooling.");
    page.add({}, std::uint64_t{proxy.cluster()->pins().size()});
}

void add_databases(metrics_page& page, const core::operations& proxy)
{
    const auto all = proxy.cluster()->figures().databases();
    const auto add = [&](std::string_view name, std::string_view help,
                         std::uint64_t core::database_counts::* which) {
        page.begin(name, "counter", help);
        for (const auto& each : all) page.add({{"database", each.name}}, each.*which);
    };
    using counts = core::database_counts;
    add("pgtorii_transactions_total", "Completed transactions.", &counts::transactions);
    add("pgtorii_queries_total", "Queries answered by servers.", &counts::queries);
    add("pgtorii_received_bytes_total", "Bytes received from clients.", &counts::received_bytes);
    add("pgtorii_sent_bytes_total", "Bytes sent to clients.", &counts::sent_bytes);
}

void add_server_time(metrics_page& page, const core::operations& proxy)
{
    if (proxy.settings()->query_stats_size == 0) return;
    const auto seconds = [](std::chrono::duration<double> time) { return time.count(); };
    const auto& stats = proxy.cluster()->figures();
    const auto time = stats.total_server_time();
    const auto on_standbys = time.of(core::time_account::standby);
    page.begin("pgtorii_statement_seconds_total", "counter",
               "Time that clients' statements have taken, by the role of the server.");
    page.add({{"role", "primary"}}, seconds(time.total() - on_standbys));
    page.add({{"role", "standby"}}, seconds(on_standbys));
    page.begin("pgtorii_primary_read_seconds_total", "counter",
               "Time that reads have taken on the primary, by routing reason.");
    for (int i = 0; i < static_cast<int>(routing::reason::local_command); ++i) {
        const auto why = static_cast<routing::reason>(i);
        page.add({{"reason", routing::name_of(why)}}, seconds(time.of(core::read_on_primary(why))));
    }
    const auto recent = stats.recent_server_time().time;
    if (const auto share = recent.share_of(recent.of(core::time_account::standby))) {
        page.begin("pgtorii_standby_time_ratio", "gauge",
                   "The standbys' share of the server time since the start, the last reload, or "
                   "the last reset of the query statistics.");
        page.add({}, *share);
    }
}

void add_routes(metrics_page& page, const core::operations& proxy)
{
    page.begin("pgtorii_routed_queries_total", "counter",
               "Queries by routing reason. statement_kind includes SET, BEGIN and COMMIT.");
    for (int i = 0; i < static_cast<int>(routing::reason::local_command); ++i) {
        const auto why = static_cast<routing::reason>(i);
        page.add({{"reason", routing::name_of(why)}}, proxy.cluster()->figures().reason_count(why));
    }
    page.begin("pgtorii_parsed_statements_total", "counter",
               "Statements that had to be parsed, because their analysis was not cached.");
    page.add({}, proxy.cluster()->figures().parsed_statement_count());
    page.begin("pgtorii_interrupted_commits_total", "counter",
               "Commits whose answer was lost while resolve_commits was on, by outcome.");
    using enum core::commit_outcome;
    for (const auto& [outcome, name] :
         {std::pair{committed, "committed"}, {rolled_back, "rolled_back"}, {unknown, "unknown"}})
        page.add({{"outcome", name}}, proxy.cluster()->figures().commit_count(outcome));
    const auto add_purposes = [&](auto value_of) {
        for (std::size_t i = 0; i < core::query_purpose_names.size(); ++i)
            page.add(
                {{"purpose", core::query_purpose_names.at(i)}},
                value_of(proxy.cluster()->internal_queries(static_cast<core::query_purpose>(i))));
    };
    page.begin("pgtorii_internal_queries_total", "counter",
               "Round trips of pgtorii's own queries on pooled connections, by purpose.");
    add_purposes([](const core::internal_counts& each) { return each.round_trips; });
    page.begin("pgtorii_internal_query_seconds_total", "counter",
               "Time spent waiting for pgtorii's own queries, by purpose.");
    add_purposes([](const core::internal_counts& each) { return each.time.count(); });
}

void add_server_states(metrics_page& page, const core::operations& proxy,
                       const std::vector<labelled_node>& nodes)
{
    page.begin("pgtorii_server_info", "gauge", "Host and port of a server, as labels.");
    for (const auto& [node, id] : nodes) {
        const auto port = std::to_string(node->port);
        const auto name = node_name_of(*proxy.cluster()->view(), node->id);
        if (node->is_discovered)
            page.add({{"server", id}, {"host", node->hostname}, {"port", port}, {"name", name}},
                     std::uint64_t{1});
        else
            page.add({{"server", id}, {"host", node->hostname}, {"port", port}}, std::uint64_t{1});
    }
    page.begin("pgtorii_server_up", "gauge", "Whether the server is available to sessions.");
    for (const auto& [node, id] : nodes)
        page.add({{"server", id}}, std::uint64_t{node->is_valid() && !node->is_failing});
    page.begin("pgtorii_server_primary", "gauge", "Whether the server is the primary.");
    for (const auto& [node, id] : nodes)
        page.add({{"server", id}}, std::uint64_t{node->id == proxy.cluster()->view()->primary});
    const bool is_time = ha::measures_delay_by_time(*proxy.settings());
    if (is_time) {
        page.begin("pgtorii_server_replication_delay_seconds", "gauge",
                   "Replication lag of a standby in seconds.");
    } else {
        page.begin("pgtorii_server_replication_delay_bytes", "gauge",
                   "Replication lag of a standby in bytes of WAL not yet replayed.");
    }
    for (const auto& [node, id] : nodes) {
        if (node->is_several) continue;  // an endpoint for several servers has no known lag
        const std::chrono::duration<double> length = node->replication_delay_time;
        page.add({{"server", id}},
                 is_time ? length.count() : static_cast<double>(node->replication_delay));
    }
}

void add_connections(metrics_page& page, const core::operations& proxy,
                     const std::vector<labelled_node>& nodes)
{
    const auto connections = proxy.cluster()->count_links();
    page.begin("pgtorii_server_connections", "gauge", "Open connections to a server.");
    for (const auto& [node, id] : nodes) {
        const auto found = connections.open.find(node->id);
        page.add({{"server", id}},
                 std::uint64_t{found == connections.open.end() ? 0 : found->second});
    }
    page.begin("pgtorii_server_busy_connections", "gauge",
               "Server connections that are executing a client request.");
    for (const auto& [node, id] : nodes)
        page.add({{"server", id}}, proxy.cluster()->figures().busy_count(node->id));
    page.begin("pgtorii_server_connections_limit", "gauge",
               "Maximum number of connections per server: num_init_children * max_pool.");
    page.add({}, std::uint64_t{connections.open_max});
}

void add_statement_metrics(metrics_page& page, const core::operations& proxy,
                           const std::vector<labelled_node>& nodes)
{
    using core::error_severity;
    using routing::statement_class;
    constexpr std::pair<std::string_view, statement_class> kinds[] = {
        {"select", statement_class::select}, {"insert", statement_class::insert},
        {"update", statement_class::update}, {"delete", statement_class::delete_},
        {"ddl", statement_class::ddl},       {"other", statement_class::other}};
    constexpr std::pair<std::string_view, error_severity> severities[] = {
        {"error", error_severity::error},
        {"fatal", error_severity::fatal},
        {"panic", error_severity::panic}};
    const auto counters = proxy.cluster()->counters();
    page.begin("pgtorii_server_statements_total", "counter", "Statements sent to a server.");
    for (const auto& [node, id] : nodes) {
        const auto& counts = counters[static_cast<std::size_t>(node->id)];
        for (const auto& [word, which] : kinds)
            page.add({{"server", id}, {"kind", word}}, counts.of(which));
    }
    page.begin("pgtorii_server_errors_total", "counter", "Errors returned by a server.");
    for (const auto& [node, id] : nodes) {
        const auto& counts = counters[static_cast<std::size_t>(node->id)];
        for (const auto& [word, which] : severities)
            page.add({{"server", id}, {"severity", word}}, counts.of(which));
    }
    page.begin("pgtorii_server_query_seconds", "histogram", "Query duration by server and route.");
    for (const auto& [node, id] : nodes) {
        for (const auto where : {routing::target::primary, routing::target::balanced}) {
            const auto durations = proxy.cluster()->figures().request_times(node->id, where);
            if (durations.total() > 0)
                page.add({{"server", id}, {"route", routing::name_of(where)}}, durations);
        }
    }
}

void add_health_and_failovers(metrics_page& page, const core::operations& proxy,
                              const std::vector<labelled_node>& nodes)
{
    const auto all = proxy.cluster()->check_statistics();
    page.begin("pgtorii_health_checks_total", "counter", "Health checks by result.");
    for (const auto& [node, id] : nodes) {
        const auto index = static_cast<std::size_t>(node->id);
        const auto checks = index < all.size() ? all[index] : ha::check_statistics{};
        page.add({{"server", id}, {"result", "success"}}, checks.success_count);
        page.add({{"server", id}, {"result", "failure"}}, checks.fail_count);
        page.add({{"server", id}, {"result", "skipped"}}, checks.skip_count);
    }
    const auto events = proxy.cluster()->failovers();
    const auto count_of = [&events](std::string_view outcome) {
        return static_cast<std::uint64_t>(
            std::ranges::count(events, outcome, &ha::failover_record::outcome));
    };
    const std::uint64_t pause_count = ha::is_failover_paused(events) ? 1 : 0;
    page.begin("pgtorii_failover_paused", "gauge", "1 while automatic failover is paused.");
    page.add({}, pause_count);
    page.begin("pgtorii_failover_in_progress", "gauge",
               "Failovers, switchovers and their scripts in progress.");
    page.add({}, count_of(ha::failover_record::in_progress) - pause_count);
    page.begin(
        "pgtorii_failover_blocked", "gauge",
        "Failover events waiting for a server or an administrator. See SHOW POOL_FAILOVERS.");
    page.add({}, count_of(ha::failover_record::blocked));
    auto totals = proxy.cluster()->failover_totals();
    // Export zeros, because Prometheus' increase() misses the first event of a new series.
    for (const auto kind : ha::failover_kinds) {
        for (const bool is_done : {false, true})
            totals.counts.try_emplace({std::string{kind}, is_done});
    }
    page.begin("pgtorii_failover_lost_bytes_total", "counter",
               "WAL known to be lost in promotions.");
    page.add({}, totals.lost_bytes);
    page.begin("pgtorii_synchronous_standbys_required", "gauge",
               "Standbys that must confirm a commit. 0: replication is asynchronous.");
    page.add({}, static_cast<std::uint64_t>(totals.synchronous_count));
    page.begin("pgtorii_failovers_total", "counter",
               "Failovers, switchovers and standby failures.");
    for (const auto& [key, count] : totals.counts)
        page.add({{"kind", key.first}, {"result", key.second ? "done" : "failed"}}, count);
    page.begin("pgtorii_failover_step_seconds", "histogram",
               "Duration of failover and switchover steps.");
    for (const auto& [name, durations] : totals.steps) page.add({{"step", name}}, durations);
}

void add_cache(metrics_page& page, const core::cache_report& cache)
{
    if (!cache.is_on) return;
    page.begin("pgtorii_cache_hits_total", "counter", "Reads answered from the query cache.");
    page.add({}, cache.hits);
    page.begin("pgtorii_cache_misses_total", "counter",
               "Reads not answered from the query cache, by reason.");
    for (std::size_t i = 0; i < cache.misses.size(); ++i) {
        const auto why = static_cast<routing::cache_refusal>(i);
        page.add({{"reason", routing::name_of(why)}}, cache.misses[i]);
    }
    page.begin("pgtorii_cache_results", "gauge", "Results in the query cache.");
    page.add({}, std::uint64_t{cache.store.count});
    page.begin("pgtorii_cache_bytes", "gauge", "Size of the cached results, including keys.");
    page.add({}, std::uint64_t{cache.store.bytes});
    page.begin("pgtorii_cache_limit_bytes", "gauge", "Maximum size of the query cache.");
    page.add({}, std::uint64_t{cache.store.bytes_max});
    page.begin("pgtorii_cache_evictions_total", "counter", "Results evicted from the query cache.");
    page.add({}, cache.store.evicted_count);
}

}  // namespace

std::string metrics_of(const core::operations& proxy, const std::vector<problems::problem>& current,
                       const std::vector<problems::problem>& notices, bool includes_pools)
{
    metrics_page page;
    const auto nodes = nodes_of(proxy);
    add_process(page);
    page.begin("pgtorii_problem", "gauge",
               "A current problem. /api/problems has its cause and remedy.");
    add_problems(page, current);
    page.begin(
        "pgtorii_notice", "gauge",
        "A current notice, which is no problem yet. /api/problems has its cause and remedy.");
    add_problems(page, notices);
    add_clients(page, proxy);
    add_databases(page, proxy);
    auto loads = proxy.cluster()->pool_loads();
    loads.append_range(proxy.databases()->defined_pool_loads());
    add_longest_wait(page, loads);
    if (includes_pools) add_pools(page, proxy.cluster()->figures().pools(), loads);
    add_server_states(page, proxy, nodes);
    add_connections(page, proxy, nodes);
    add_routes(page, proxy);
    add_server_time(page, proxy);
    add_statement_metrics(page, proxy, nodes);
    add_health_and_failovers(page, proxy, nodes);
    add_watchdog(page, proxy.watchdog());
    add_cache(page, core::report_of(proxy.cluster()->cache()));
    return page.take();
}

}  // namespace pgtorii::admin
