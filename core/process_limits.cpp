#include "core/process_limits.hpp"

#include <algorithm>
#include <string>
#include <unordered_map>

namespace pgtorii::core {

namespace {

/// node_connection_limit_list, which was checked when it was read.
std::unordered_map<int, std::size_t> node_limits_of(const config::settings& settings)
{
    std::unordered_map<int, std::size_t> limits;
    for (const auto& [node, count] : config::connection_limits(settings.node_connection_limit_list))
        limits[std::stoi(node)] = count;
    return limits;
}

}  // namespace

turn_limits turn_limits_of(const config::settings& settings)
{
    const auto children = static_cast<std::size_t>(settings.num_init_children);
    const auto pools_of_child = static_cast<std::size_t>(std::max(settings.max_pool, 1));
    return {.count_max = children * pools_of_child,
            .count_max_of_pool = children,
            .queue_count_max = static_cast<std::size_t>(settings.query_wait_queue_max),
            .of_users = config::connection_limits(settings.user_connection_limit_list),
            .of_databases = config::connection_limits(settings.database_connection_limit_list),
            .of_nodes = node_limits_of(settings)};
}

routing::written_table_clock::limits table_limits_of(const config::settings& settings)
{
    return {.table_count_max = static_cast<std::size_t>(settings.track_table_mutation_table_size),
            .cold_start = settings.track_table_mutation_cold_start_duration,
            .staleness_max = settings.track_table_mutation_max_staleness};
}

}  // namespace pgtorii::core
