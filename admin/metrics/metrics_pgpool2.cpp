// The metrics of pgpool2_exporter 1.2, derived from SHOW POOL_* as in the exporter. They keep its
// names, types and labels, even where these violate Prometheus' conventions.

#include "admin/metrics/metrics.hpp"
#include "admin/metrics/metrics_page.hpp"
#include "admin/show/pool_tables.hpp"
#include "ha/view/number_text.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <optional>

namespace pgtorii::admin {

namespace {

/// Gives access to the cells of a result_table by column name.
class table_view {
public:
    explicit table_view(const result_table& source_table) : table_(source_table) {}

    std::string_view at(const std::vector<std::string>& row, std::string_view column) const
    {
        const auto found = std::ranges::find(table_.columns, column);
        return row[static_cast<std::size_t>(found - table_.columns.begin())];
    }
    const std::vector<std::vector<std::string>>& rows() const { return table_.rows; }

private:
    const result_table& table_;
};

/// Adds metrics for the status and the numeric `columns` of a table with one row per server.
void add_servers(metrics_page& page, std::string_view prefix, const result_table& source_table,
                 const std::vector<std::string_view>& columns, std::string_view type)
{
    const table_view table{source_table};
    const auto add = [&](std::string_view column, std::string_view metric_type, auto value_of) {
        page.begin(fmt::format("{}_{}", prefix, column), metric_type,
                   fmt::format("Column {} of SHOW {}.", column, prefix.substr(8)));
        for (const auto& row : table.rows()) {
            const std::optional<double> value = value_of(table.at(row, column));
            if (!value) continue;
            page.add({{"hostname", table.at(row, "hostname")},
                      {"port", table.at(row, "port")},
                      {"role", table.at(row, "role")}},
                     *value);
        }
    };
    add("status", "gauge", [](std::string_view word) -> std::optional<double> {
        return word == "up" || word == "waiting" ? 1 : 0;
    });
    for (const auto column : columns) add(column, type, ha::fraction_from);
}

void add_frontends(metrics_page& page, const result_table& source_table)
{
    const table_view table{source_table};
    std::map<std::pair<std::string_view, std::string_view>, std::uint64_t> used;
    std::uint64_t used_count = 0;
    for (const auto& row : table.rows()) {
        const auto user = table.at(row, "username");
        if (user.empty()) continue;
        ++used[{user, table.at(row, "database")}];
        ++used_count;
    }
    page.begin("pgpool2_frontend_total", "gauge", "Number of client slots.");
    page.add({}, std::uint64_t{table.rows().size()});
    page.begin("pgpool2_frontend_used", "gauge", "Clients by user and database.");
    for (const auto& [key, count] : used)
        page.add({{"username", key.first}, {"database", key.second}}, count);
    page.begin("pgpool2_frontend_used_ratio", "gauge", "Fraction of slots in use.");
    page.add({}, static_cast<double>(used_count) /
                     static_cast<double>(std::max<std::size_t>(table.rows().size(), 1)));
}

/// Adds the pgpool2_backend_* metrics from SHOW POOL_POOLS. The label pool_pid is the session's
/// index, not a process ID as in the exporter. Indexes are reused, so a new client does not create
/// a new series.
void add_backends(metrics_page& page, const result_table& source_table)
{
    struct process {
        std::uint64_t total = 0;
        std::uint64_t used = 0;
        std::size_t label_index = 0;
    };
    const table_view table{source_table};
    std::map<std::string_view, process> processes;
    std::vector<std::string_view> order;
    std::uint64_t used_count = 0;
    for (const auto& row : table.rows()) {
        const auto pid = table.at(row, "pool_pid");
        auto& counts = processes[pid];
        if (counts.total++ == 0) order.push_back(pid);
        if (table.at(row, "username").empty()) continue;
        ++counts.used;
        ++used_count;
    }
    page.begin("pgpool2_backend_total", "gauge", "Number of server connection slots.");
    page.add({}, std::uint64_t{table.rows().size()});
    page.begin("pgpool2_backend_used", "gauge", "Connections to servers, idle ones included.");
    page.add({}, used_count);
    page.begin("pgpool2_backend_used_ratio", "gauge", "Fraction of slots in use.");
    page.add({}, static_cast<double>(used_count) /
                     static_cast<double>(std::max<std::size_t>(table.rows().size(), 1)));
    std::erase_if(order, [&](std::string_view pid) { return processes[pid].used == 0; });
    for (std::size_t i = 0; i < order.size(); ++i) processes[order[i]].label_index = i;
    page.begin("pgpool2_backend_by_process_total", "gauge",
               "Server connection slots of a session.");
    for (std::size_t i = 0; i < order.size(); ++i)
        page.add({{"pool_pid", std::to_string(i)}}, processes[order[i]].total);
    page.begin("pgpool2_backend_by_process_used_ratio", "gauge",
               "Fraction of a session's slots in use.");
    for (std::size_t i = 0; i < order.size(); ++i) {
        const auto& each = processes[order[i]];
        page.add({{"pool_pid", std::to_string(i)}},
                 static_cast<double>(each.used) / static_cast<double>(each.total));
    }
    page.begin("pgpool2_backend_by_process_used", "gauge", "Server connection held by a session.");
    for (const auto& row : table.rows()) {
        if (table.at(row, "username").empty()) continue;
        page.add({{"pool_pid", std::to_string(processes[table.at(row, "pool_pid")].label_index)},
                  {"pool_id", table.at(row, "pool_id")},
                  {"backend_id", table.at(row, "backend_id")},
                  {"username", table.at(row, "username")},
                  {"database", table.at(row, "database")}},
                 std::uint64_t{1});
    }
}

}  // namespace

std::string pgpool2_metrics_of(const core::operations& proxy, const core::census& snapshot,
                               const scrape& current_scrape)
{
    const auto counters = proxy.cluster()->counters();
    const auto checks = proxy.cluster()->check_statistics();
    const admin_source source{.view = proxy.cluster()->view(),
                              .settings = *proxy.settings(),
                              .counters = counters,
                              .checks = checks,
                              .everybody = &snapshot,
                              .cache = core::report_of(proxy.cluster()->cache())};
    metrics_page page;
    page.begin("pgpool2_up", "gauge", "Whether pgtorii is running.");
    page.add({}, std::uint64_t{1});
    const auto nodes = pool_nodes_table(source);
    add_servers(page, "pgpool2_pool_nodes", nodes, {"select_cnt"}, "counter");
    page.begin("pgpool2_pool_nodes_replication_delay", "gauge",
               "Replication lag in bytes, or in seconds with delay_threshold_by_time.");
    const table_view table{nodes};
    for (const auto& row : table.rows()) {
        // A lag that is measured in time is followed by its unit.
        const auto text = table.at(row, "replication_delay");
        const auto delay = ha::fraction_from(text.substr(0, text.find(' ')));
        if (!delay) continue;
        page.add({{"hostname", table.at(row, "hostname")},
                  {"port", table.at(row, "port")},
                  {"role", table.at(row, "role")}},
                 *delay);
    }
    add_servers(page, "pgpool2_pool_backend_stats", pool_backend_stats_table(source),
                {"select_cnt", "insert_cnt", "update_cnt", "delete_cnt", "ddl_cnt", "other_cnt",
                 "panic_cnt", "fatal_cnt", "error_cnt"},
                "counter");
    add_servers(page, "pgpool2_pool_health_check_stats", pool_health_check_stats_table(source),
                {"total_count", "success_count", "fail_count", "skip_count", "retry_count",
                 "average_retry_count", "max_retry_count", "max_duration", "min_duration",
                 "average_duration"},
                "gauge");
    add_frontends(page, pool_processes_table(source));
    add_backends(page, pool_pools_table(source));
    const auto cache = pool_cache_table(source);
    for (std::size_t i = 0; i < cache.columns.size(); ++i) {
        page.begin(fmt::format("pgpool2_pool_cache_{}", cache.columns[i]), "gauge",
                   "A column of SHOW pool_cache.");
        page.add({}, ha::fraction_from(cache.rows.front()[i]).value_or(0));
    }
    page.begin("pgpool2_scrapes_total", "counter", "Number of scrapes.");
    page.add({}, current_scrape.number);
    page.begin("pgpool2_last_scrape_error", "gauge",
               "Always 0, because a failed scrape returns no metrics.");
    page.add({}, std::uint64_t{0});
    page.begin("pgpool2_last_scrape_duration_seconds", "gauge", "Duration of this scrape.");
    page.add({}, std::chrono::duration<double>{clock::now() - current_scrape.began}.count());
    return page.take();
}

}  // namespace pgtorii::admin
