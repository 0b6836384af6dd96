#pragma once

#include "admin/show/show_commands.hpp"
#include "ha/view/refusal.hpp"

#include <string>
#include <string_view>

/// Builds PCP responses. They are derived from the SHOW tables, so that both agree. Each function
/// appends a complete response, or returns an error.
/// Source: Pgpool-II, src/pcp_con/pcp_worker.c.
namespace pgtorii::admin {

/// Appends the response to a successful command that returns no data.
void add_pcp_success(std::string& to, char letter);

void add_node_count(std::string& to, const admin_source& source);
/// Appends the response for pcp_node_info. `node` is -1 for all nodes. `text` is the node ID as the
/// client sent it, for error messages.
ha::outcome add_node_info(std::string& to, const admin_source& source, int node,
                          std::string_view text);
/// Appends the process IDs of SHOW POOL_PROCESSES. A session corresponds to a Pgpool-II process.
void add_process_count(std::string& to, const admin_source& source);
/// Appends the rows of SHOW POOL_POOLS for one process ID, or for all if `process` is 0.
ha::outcome add_process_info(std::string& to, const admin_source& source, int process,
                             std::string_view text);
/// Appends the node's row of SHOW POOL_HEALTH_CHECK_STATS.
ha::outcome add_health_check(std::string& to, const admin_source& source, int node);
/// Appends the rows of SHOW POOL_FAILOVERS. Pgpool-II has no such command.
void add_failovers(std::string& to, const admin_source& source);
/// Appends the response for pcp_watchdog_info. `node` is -1 for all watchdog nodes.
/// Source: Pgpool-II, src/watchdog/watchdog.c, get_node_list_json.
ha::outcome add_watchdog_info(std::string& to, const ha::watchdog_report& report, int node);
/// Appends the rows of SHOW POOL_STATUS.
void add_pool_status(std::string& to, const admin_source& source,
                     bool (*is_visible)(std::string_view parameter) = nullptr);

}  // namespace pgtorii::admin
