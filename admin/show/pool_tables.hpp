#pragma once

#include "admin/show/show_commands.hpp"

namespace pgtorii::admin {

/// What a node is to us: primary or standby, and in the modes without them main or replica.
std::string_view role_of(const ha::node_view& node, const admin_source& source);
/// What the last look at a node found: up, down, or unknown if it has no health check.
std::string_view pg_status_of(const ha::node_view& node, const config::settings& settings);
/// What a node says that it is itself, or unknown if it is not asked or does not answer.
std::string_view pg_role_of(const ha::node_view& node, const admin_source& source);

/// The tables of SHOW POOL_*, one function each. Column lists and words are Pgpool-II's.
result_table pool_version_table(const admin_source& source);
result_table pool_nodes_table(const admin_source& source);
result_table pool_backend_stats_table(const admin_source& source);
/// A row for each node: what pcp_health_check_stats tells, too.
result_table pool_health_check_stats_table(const admin_source& source);
/// Our own: the sessions that keep their links in a pool mode that shares them.
result_table pool_pins_table(const admin_source& source);
/// Our own: the online recovery that is under way, or the last one.
result_table pool_recovery_table(const admin_source& source);
/// Our own: each failover, switchover and loss of a standby, as it went.
result_table pool_failovers_table(const admin_source& source);
/// Our own: a row for each watchdog node, the local one first. No rows while use_watchdog is off.
result_table pool_watchdog_table(const admin_source& source);
/// Our own: the statistics of each statement shape, by descending total time.
result_table pool_queries_table(const admin_source& source);
result_table pool_cache_table(const admin_source& source);
result_table pool_status_table(const admin_source& source);
/// A row for each session, and for each place that is left of num_init_children.
result_table pool_processes_table(const admin_source& source);
/// A row for each connection to a server, and for each place that is left of max_pool times that.
result_table pool_pools_table(const admin_source& source);

}  // namespace pgtorii::admin
