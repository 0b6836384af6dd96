#include "admin/show/console_tables.hpp"

#include "config/parameters/database_names.hpp"
#include "config/parameters/parameter.hpp"
#include "config/parameters/show.hpp"
#include "config/text/text.hpp"
#include "core/options/command_line.hpp"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <initializer_list>
#include <set>

namespace pgtorii::admin {

namespace {

using std::to_string;
using rows = std::vector<std::vector<std::string>>;

constexpr std::uint32_t text_oid = 25;
constexpr std::uint32_t int8_oid = 20;

/// Columns with a + before their name are numbers.
result_table table_of(std::initializer_list<std::string_view> columns, rows initial_rows = {})
{
    result_table table;
    table.rows = std::move(initial_rows);
    for (auto name : columns) {
        const bool is_number = name.starts_with('+');
        if (is_number) name.remove_prefix(1);
        table.columns.emplace_back(name);
        table.types.push_back(is_number ? int8_oid : text_oid);
    }
    return table;
}

std::string time_text(core::wall_time when)
{
    if (when == core::wall_time{}) return {};
    return fmt::format("{:%Y-%m-%d %H:%M:%S} UTC",
                       fmt::gmtime(std::chrono::floor<std::chrono::seconds>(when)));
}

std::string_view name_of_mode(config::pool_mode mode)
{
    switch (mode) {
    case config::pool_mode::session: return "session";
    case config::pool_mode::transaction: return "transaction";
    case config::pool_mode::statement: return "statement";
    }
    return "";
}

bool is_paused(const core::operations& proxy, const std::string& database)
{
    const auto& paused = proxy.cluster()->paused();
    return paused && (paused->contains(std::string{}) || paused->contains(database));
}

struct wait_text {
    std::string seconds;
    std::string remaining_us;  // the fraction of a second, in microseconds
};

wait_text text_of(std::chrono::microseconds length)
{
    return {to_string(length.count() / 1'000'000), to_string(length.count() % 1'000'000)};
}

result_table version_table(const console_source&)
{
    return table_of({"version"},
                    {{fmt::format("PgBouncer 1.18.0 (pgtorii {})", core::pgtorii_version)}});
}

result_table pools_table(const console_source& source)
{
    struct sum {
        std::uint64_t active = 0;
        std::uint64_t waiting = 0;
        std::uint64_t servers = 0;
        std::uint64_t idle_servers = 0;
        std::chrono::microseconds wait{};
    };
    std::map<std::pair<std::string, std::string>, sum> sums;
    for (const auto& each : source.session_list->sessions) {
        if (each.activity == core::session_activity::logging_in) continue;
        auto& pool = sums[{each.database, each.user}];
        ++(each.turn_wait.count() > 0 ? pool.waiting : pool.active);
        pool.servers += each.links.size();
        pool.wait = std::max(pool.wait, each.turn_wait);
    }
    for (const auto& each : source.session_list->parked)
        ++sums[{each.database, each.user}].idle_servers;
    auto table = table_of({"database", "user", "+cl_active", "+cl_waiting", "+cl_active_cancel_req",
                           "+cl_waiting_cancel_req", "+sv_active", "+sv_active_cancel",
                           "+sv_being_canceled", "+sv_idle", "+sv_used", "+sv_tested", "+sv_login",
                           "+maxwait", "+maxwait_us", "pool_mode"});
    for (const auto& [key, each] : sums) {
        const auto wait = text_of(each.wait);
        const auto mode = config::pool_mode_of(*source.proxy.settings(), key.second, key.first);
        table.rows.push_back({key.first, key.second, to_string(each.active),
                              to_string(each.waiting), "0", "0", to_string(each.servers), "0", "0",
                              to_string(each.idle_servers), "0", "0", "0", wait.seconds,
                              wait.remaining_us, std::string{name_of_mode(mode)}});
    }
    return table;
}

std::vector<std::string> totals_of(const core::database_counts& each)
{
    return {to_string(each.transactions),
            to_string(each.queries),
            to_string(each.received_bytes),
            to_string(each.sent_bytes),
            to_string(each.transaction_time.count()),
            to_string(each.query_time.count()),
            to_string(each.wait_time.count())};
}

std::vector<std::string> averages_of(const console_source& source, const std::string& database)
{
    const auto found = source.averages.find(database);
    const auto each = found == source.averages.end() ? database_averages{} : found->second;
    return {to_string(each.transactions),     to_string(each.queries),
            to_string(each.received_bytes),   to_string(each.sent_bytes),
            to_string(each.transaction_time), to_string(each.query_time),
            to_string(each.wait_time)};
}

void add_statistics(result_table& table, const console_source& source, bool has_totals,
                    bool has_averages)
{
    for (const auto& each : source.proxy.cluster()->figures().databases()) {
        std::vector<std::string> row{each.name};
        if (has_totals) std::ranges::move(totals_of(each), std::back_inserter(row));
        if (has_averages)
            std::ranges::move(averages_of(source, each.name), std::back_inserter(row));
        table.rows.push_back(std::move(row));
    }
}

result_table stats_table(const console_source& source)
{
    auto table = table_of({"database", "+total_xact_count", "+total_query_count", "+total_received",
                           "+total_sent", "+total_xact_time", "+total_query_time",
                           "+total_wait_time", "+avg_xact_count", "+avg_query_count", "+avg_recv",
                           "+avg_sent", "+avg_xact_time", "+avg_query_time", "+avg_wait_time"});
    add_statistics(table, source, true, true);
    // PgBouncer up to 1.7 used this name for the query count, and Debian's exporter requires it.
    table.columns.emplace_back("total_requests");
    table.types.push_back(int8_oid);
    for (auto& row : table.rows) row.push_back(row[2]);
    return table;
}

result_table totals_or_averages(const console_source& source, bool has_totals)
{
    auto table = table_of({"database", "+xact_count", "+query_count", "+bytes_received",
                           "+bytes_sent", "+xact_time", "+query_time", "+wait_time"});
    add_statistics(table, source, has_totals, !has_totals);
    return table;
}

result_table totals_table(const console_source& source)
{
    return totals_or_averages(source, true);
}

result_table averages_table(const console_source& source)
{
    return totals_or_averages(source, false);
}

/// Returns an empty table with the columns of SHOW CLIENTS and SHOW SERVERS.
result_table connection_table()
{
    return table_of({"type", "user", "database", "state", "addr", "+port", "local_addr",
                     "+local_port", "connect_time", "request_time", "+wait", "+wait_us",
                     "+close_needed", "ptr", "link", "+remote_pid", "tls", "application_name"});
}

result_table clients_table(const console_source& source)
{
    auto table = connection_table();
    for (const auto& each : source.session_list->sessions) {
        const auto wait = text_of(each.turn_wait);
        const auto* const state = each.turn_wait.count() > 0 ? "waiting" : "active";
        const auto since = each.links.empty() ? each.began_at : each.links.front().leased_at;
        table.rows.push_back({"C", each.login_user, each.login_database, state, each.client_host,
                              to_string(each.client_port), "",
                              to_string(source.proxy.settings()->port), time_text(each.began_at),
                              time_text(since), wait.seconds, wait.remaining_us, "0",
                              to_string(each.pid), "", "0", "", each.application_name});
    }
    return table;
}

result_table servers_table(const console_source& source)
{
    auto table = connection_table();
    const auto& nodes = source.proxy.cluster()->view()->nodes;
    const auto add = [&](const std::string& user, const std::string& database, const char* state,
                         const core::link_facts& link, const std::string& client) {
        if (link.node >= std::ssize(nodes)) return;  // a reload has removed the node
        const auto& node = nodes[static_cast<std::size_t>(link.node)];
        table.rows.push_back({"S", user, database, state, node.hostname, to_string(node.port), "",
                              "0", time_text(link.connected_at), time_text(link.leased_at), "0",
                              "0", "0", "", client, to_string(link.backend_pid), "", ""});
    };
    for (const auto& each : source.session_list->sessions) {
        for (const auto& link : each.links)
            add(each.user, each.database, "active", link, to_string(each.pid));
    }
    for (const auto& each : source.session_list->parked)
        add(each.user, each.database, "idle", each.link, "");
    return table;
}

result_table databases_table(const console_source& source)
{
    const auto& view = *source.proxy.cluster()->view();
    const auto& settings = *source.proxy.settings();
    const auto main = static_cast<std::size_t>(std::max(view.primary, 0));
    const auto host = view.nodes.empty() ? "" : view.nodes[main].hostname;
    const auto port = view.nodes.empty() ? "0" : to_string(view.nodes[main].port);
    std::map<std::string, std::uint64_t> counts;
    for (const auto& each : source.proxy.cluster()->figures().databases()) counts[each.name] = 0;
    for (const auto& each : source.session_list->sessions)
        counts[each.database] += each.links.size();
    for (const auto& each : source.session_list->parked) ++counts[each.database];
    auto table = table_of({"name", "host", "+port", "database", "force_user", "+pool_size",
                           "+min_pool_size", "+reserve_pool", "pool_mode", "+max_connections",
                           "+current_connections", "+paused", "+disabled"});
    std::set<std::string> names;
    for (const auto& [name, count] : counts) names.insert(name);
    for (const std::string_view item : settings.database_alias_list)
        names.emplace(config::trimmed(item.substr(0, item.find(':'))));
    for (const auto& name : names) {
        const auto database = config::server_database_of(settings, name);
        const auto count = counts[database];
        table.rows.push_back(
            {name, host, port, database, config::server_user_of(settings, name).value_or(""),
             to_string(settings.num_init_children), to_string(settings.min_pool_size), "0",
             std::string{name_of_mode(config::pool_mode_of(settings, "", name))}, "0",
             to_string(count), is_paused(source.proxy, database) ? "1" : "0", "0"});
    }
    return table;
}

result_table config_table(const console_source& source)
{
    auto table = table_of({"key", "value", "default", "changeable"});
    const auto& settings = *source.proxy.settings();
    config::for_each_parameter([&](const config::section&, const config::parameter& row) {
        if (row.slots != config::slots::none || !row.alias_of.empty()) return;
        table.rows.push_back({std::string{row.name},
                              config::shown_value(settings, row, 0, source.asker),
                              std::string{row.default_text},
                              row.context == config::context::restart ? "no" : "yes"});
    });
    return table;
}

result_table lists_table(const console_source& source)
{
    std::set<std::string> users;
    std::set<std::pair<std::string, std::string>> pools;
    std::size_t used = 0;
    std::size_t logging_in = 0;
    for (const auto& each : source.session_list->sessions) {
        if (each.activity == core::session_activity::logging_in) {
            ++logging_in;
            continue;
        }
        users.insert(each.user);
        pools.emplace(each.database, each.user);
        used += each.links.size();
    }
    const auto all = source.session_list->sessions.size();
    return table_of({"list", "+items"},
                    {{"databases", to_string(source.proxy.cluster()->figures().databases().size())},
                     {"users", to_string(users.size())},
                     {"pools", to_string(pools.size())},
                     {"free_clients", "0"},
                     {"used_clients", to_string(all - logging_in)},
                     {"login_clients", to_string(logging_in)},
                     {"free_servers", to_string(source.session_list->parked.size())},
                     {"used_servers", to_string(used)},
                     {"dns_names", "0"},
                     {"dns_zones", "0"},
                     {"dns_queries", "0"},
                     {"dns_pending", "0"}});
}

result_table users_table(const console_source& source)
{
    std::set<std::string> users;
    for (const auto& each : source.session_list->sessions) users.insert(each.user);
    auto table = table_of({"name", "pool_mode"});
    for (const auto& name : users) table.rows.push_back({name, ""});
    return table;
}

constexpr console_table tables[] = {
    {"version", &version_table},
    {"pools", &pools_table, true},
    {"stats", &stats_table},
    {"stats_totals", &totals_table},
    {"stats_averages", &averages_table},
    {"clients", &clients_table, true},
    {"servers", &servers_table, true},
    {"databases", &databases_table, true},
    {"config", &config_table},
    {"lists", &lists_table, true},
    {"users", &users_table, true},
};

database_averages averages_between(const core::database_counts& then,
                                   const core::database_counts& now, clock::duration length)
{
    const auto millis = static_cast<std::uint64_t>(std::max<std::int64_t>(
        std::chrono::duration_cast<std::chrono::milliseconds>(length).count(), 1));
    const auto per_second = [millis](std::uint64_t delta) { return delta * 1000 / millis; };
    const auto mean = [](std::chrono::microseconds delta, std::uint64_t count) {
        return count == 0 ? 0 : static_cast<std::uint64_t>(delta.count()) / count;
    };
    const auto transactions = now.transactions - then.transactions;
    const auto queries = now.queries - then.queries;
    return {.transactions = per_second(transactions),
            .queries = per_second(queries),
            .received_bytes = per_second(now.received_bytes - then.received_bytes),
            .sent_bytes = per_second(now.sent_bytes - then.sent_bytes),
            .wait_time =
                per_second(static_cast<std::uint64_t>((now.wait_time - then.wait_time).count())),
            .transaction_time = mean(now.transaction_time - then.transaction_time, transactions),
            .query_time = mean(now.query_time - then.query_time, queries)};
}

}  // namespace

const console_table* find_console_table(std::string_view name)
{
    const auto* const found = std::ranges::find(tables, name, &console_table::name);
    return found == std::end(tables) ? nullptr : found;
}

void stats_period::take(counts now, clock::time_point when)
{
    older_ = std::exchange(newer_, sample{std::move(now), when});
}

std::map<std::string, database_averages> stats_period::averages(const counts& now,
                                                                clock::time_point when) const
{
    std::map<std::string, database_averages> found;
    const auto& since = older_ ? older_ : newer_;
    if (!since) return found;
    for (const auto& each : now) {
        const auto then = std::ranges::find(since->totals, each.name, &core::database_counts::name);
        found[each.name] =
            averages_between(then == since->totals.end() ? core::database_counts{} : *then, each,
                             when - since->when);
    }
    return found;
}

}  // namespace pgtorii::admin
