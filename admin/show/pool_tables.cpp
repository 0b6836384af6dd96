#include "admin/show/pool_tables.hpp"

#include "admin/show/local_time.hpp"
#include "admin/show/node_words.hpp"
#include "config/text/secret.hpp"
#include "core/options/command_line.hpp"
#include "ha/view/cluster_config.hpp"

#include <fmt/format.h>

#include <chrono>

namespace pgtorii::admin {

namespace {

bool is_streaming(const config::settings& settings)
{
    return settings.backend_clustering_mode == config::clustering_mode::streaming_replication;
}

const config::backend* find_backend(const ha::node_view& node, const config::settings& settings)
{
    const auto index = static_cast<std::size_t>(node.id);
    return index < settings.backends.size() ? &settings.backends[index] : nullptr;
}

/// Bytes, or time with a unit where it is measured so.
std::string delay_of(const ha::node_view& node, const config::settings& settings)
{
    if (node.is_several) return "unknown";
    if (!ha::measures_delay_by_time(settings)) return std::to_string(node.replication_delay);
    const std::chrono::duration<double> seconds = node.replication_delay_time;
    return fmt::format("{:.6f} {}", seconds.count(), seconds.count() < 2 ? "second" : "seconds");
}

/// Calls `visit` for each configured node: a hole between node ids has no port.
template <class Visit>
void for_each_node(const admin_source& source, Visit visit)
{
    if (!source.view) return;
    for (const auto& node : source.view->nodes) {
        if (node.port != 0) visit(node);
    }
}

}  // namespace

std::string_view role_of(const ha::node_view& node, const admin_source& source)
{
    if (is_streaming(source.settings)) {
        const bool is_primary = node.id == source.view->primary || node.id == source.view->leaving;
        return is_primary ? "primary" : "standby";
    }
    return node.id == source.view->main_node() ? "main" : "replica";
}

std::string_view pg_status_of(const ha::node_view& node, const config::settings& settings)
{
    const auto* const backend = find_backend(node, settings);
    const bool is_checked = node.is_discovered
                                ? settings.health_check_period.count() > 0
                                : backend && backend->health_check_period.count() > 0;
    if (!is_checked) return "unknown";
    return node.answers ? "up" : "down";
}

std::string_view pg_role_of(const ha::node_view& node, const admin_source& source)
{
    if (!is_streaming(source.settings)) return role_of(node, source);
    const bool is_asked = source.settings.sr_check_period.count() != 0;
    return is_asked && pg_status_of(node, source.settings) == "up" ? word_of(node.pg_role)
                                                                   : "unknown";
}

result_table pool_version_table(const admin_source&)
{
    return {.columns = {"pool_version"},
            .rows = {{fmt::format("{} (pgtorii {})", core::pgpool_version, core::pgtorii_version)}},
            .tag = {}};
}

result_table pool_nodes_table(const admin_source& source)
{
    result_table table;
    table.columns = {"node_id",
                     "hostname",
                     "port",
                     "status",
                     "pg_status",
                     "lb_weight",
                     "role",
                     "pg_role",
                     "select_cnt",
                     "load_balance_node",
                     "replication_delay",
                     "replication_state",
                     "replication_sync_state",
                     "last_status_change"};
    for_each_node(source, [&](const ha::node_view& node) {
        const auto index = static_cast<std::size_t>(node.id);
        const auto selects = index < source.counters.size()
                                 ? source.counters[index].of(routing::statement_class::select)
                                 : 0;
        const bool is_primary = node.id == source.view->primary;
        table.rows.push_back(
            {std::to_string(node.id), node.hostname, std::to_string(node.port),
             std::string{word_of(node.status)}, std::string{pg_status_of(node, source.settings)},
             fmt::format("{:.6f}", node.weight_normalized), std::string{role_of(node, source)},
             std::string{pg_role_of(node, source)}, std::to_string(selects),
             node.id == source.session_balanced_node ? "true" : "false",
             is_primary ? "0" : delay_of(node, source.settings), node.replication_state,
             node.replication_sync_state, local_time(node.last_status_change)});
    });
    return table;
}

result_table pool_backend_stats_table(const admin_source& source)
{
    using enum routing::statement_class;
    using enum core::error_severity;
    result_table table;
    table.columns = {"node_id",    "hostname",   "port",       "status",     "role",
                     "select_cnt", "insert_cnt", "update_cnt", "delete_cnt", "ddl_cnt",
                     "other_cnt",  "panic_cnt",  "fatal_cnt",  "error_cnt"};
    for_each_node(source, [&](const ha::node_view& node) {
        const auto index = static_cast<std::size_t>(node.id);
        const auto counts =
            index < source.counters.size() ? source.counters[index] : core::node_counts{};
        std::vector<std::string> row{std::to_string(node.id), node.hostname,
                                     std::to_string(node.port), std::string{word_of(node.status)},
                                     std::string{role_of(node, source)}};
        for (const auto which : {select, insert, update, delete_, ddl, other}) {
            row.push_back(std::to_string(counts.of(which)));
        }
        for (const auto which : {panic, fatal, error}) {
            row.push_back(std::to_string(counts.of(which)));
        }
        table.rows.push_back(std::move(row));
    });
    return table;
}

result_table pool_health_check_stats_table(const admin_source& source)
{
    result_table table;
    table.columns = {"node_id",
                     "hostname",
                     "port",
                     "status",
                     "role",
                     "last_status_change",
                     "total_count",
                     "success_count",
                     "fail_count",
                     "skip_count",
                     "retry_count",
                     "average_retry_count",
                     "max_retry_count",
                     "max_duration",
                     "min_duration",
                     "average_duration",
                     "last_health_check",
                     "last_successful_health_check",
                     "last_skip_health_check",
                     "last_failed_health_check"};
    const auto time_text = [](const std::optional<ha::check_statistics::wall_time>& when) {
        return when ? local_time(*when) : std::string{};
    };
    for_each_node(source, [&](const ha::node_view& node) {
        const auto index = static_cast<std::size_t>(node.id);
        const auto checks =
            index < source.checks.size() ? source.checks[index] : ha::check_statistics{};
        table.rows.push_back({std::to_string(node.id),
                              node.hostname,
                              std::to_string(node.port),
                              std::string{word_of(node.status)},
                              std::string{role_of(node, source)},
                              local_time(node.last_status_change),
                              std::to_string(checks.total_count),
                              std::to_string(checks.success_count),
                              std::to_string(checks.fail_count),
                              std::to_string(checks.skip_count),
                              std::to_string(checks.retry_count),
                              fmt::format("{:.6f}", checks.average_retry_count()),
                              std::to_string(checks.retry_count_max),
                              std::to_string(checks.duration_max.count()),
                              std::to_string(checks.duration_min.count()),
                              fmt::format("{:.6f}", checks.average_duration()),
                              time_text(checks.last),
                              time_text(checks.last_success),
                              time_text(checks.last_skip),
                              time_text(checks.last_failure)});
    });
    return table;
}

result_table pool_pins_table(const admin_source& source)
{
    result_table table;
    table.columns = {"username", "database", "application_name", "client", "reason", "since"};
    for (const auto& each : source.pins) {
        table.rows.push_back({each.user, each.database, each.application_name, each.client,
                              each.why, local_time(each.since)});
    }
    return table;
}

result_table pool_recovery_table(const admin_source& source)
{
    result_table table;
    table.columns = {"node_id", "phase", "started", "phase_started", "error"};
    const auto& last = source.recovery;
    if (last.step == ha::recovery_step::none) return table;
    table.rows.push_back({std::to_string(last.node), std::string{name_of(last.step)},
                          local_time(last.started), local_time(last.step_started),
                          config::without_passwords(last.failure)});
    return table;
}

result_table pool_failovers_table(const admin_source& source)
{
    result_table table;
    table.columns = {"epoch",  "kind",    "node_id", "new_primary", "started", "duration_ms",
                     "phases", "outcome", "cause",   "lost_bytes",  "detail",  "hint"};
    for (const auto& each : source.failovers) {
        std::chrono::milliseconds length{};
        std::string phases;
        for (const auto& phase : each.phases) {
            if (!each.is_open() || phase.name == ha::failover_record::detecting)
                length += phase.length;
            phases += fmt::format("{}{} {} ms", phases.empty() ? "" : ", ", phase.name,
                                  phase.length.count());
        }
        if (each.is_open())
            length += std::chrono::duration_cast<std::chrono::milliseconds>(
                std::chrono::system_clock::now() - each.started);
        table.rows.push_back({std::to_string(each.epoch), each.kind, std::to_string(each.node),
                              std::to_string(each.new_primary), local_time(each.started),
                              std::to_string(length.count()), phases, each.outcome, each.cause,
                              std::to_string(each.lost_bytes), each.detail, each.hint});
        // The words of a script, or of a server, may be among them.
        for (auto& cell : table.rows.back()) cell = config::without_passwords(cell);
    }
    return table;
}

/// Nothing is lost between results, so that there are no fragments.
result_table pool_cache_table(const admin_source& source)
{
    const auto& cache = source.cache;
    const auto misses = cache.miss_count();
    const auto all = std::max<std::uint64_t>(cache.hits + misses, 1);
    const auto& store = cache.store;
    return {
        .columns = {"num_cache_hits", "num_selects", "cache_hit_ratio", "num_hash_entries",
                    "used_hash_entries", "num_cache_entries", "used_cache_entries_size",
                    "free_cache_entries_size", "fragment_cache_entries_size"},
        .rows = {{std::to_string(cache.hits), std::to_string(misses),
                  fmt::format("{:.2f}", static_cast<double>(cache.hits) / static_cast<double>(all)),
                  std::to_string(store.count_max), std::to_string(store.count),
                  std::to_string(store.count), std::to_string(store.bytes),
                  std::to_string(store.bytes_max - store.bytes), "0"}},
        .tag = {}};
}

}  // namespace pgtorii::admin
