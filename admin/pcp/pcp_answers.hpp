#pragma once

#include "admin/show/show_commands.hpp"
#include "ha/view/refusal.hpp"

#include <string>
#include <string_view>

/// What PCP tells, packet by packet and field by field. The tables of SHOW are the source, so that
/// both agree. Each function appends a whole answer, or returns why there is none.
/// Source: Pgpool-II, src/pcp_con/pcp_worker.c.
namespace pgtorii::admin {

/// The answer to a command that tells nothing but its success.
void add_pcp_success(std::string& to, char letter);

void add_node_count(std::string& to, const admin_source& source);
/// `text` is the id as the client has written it; -1 stands for all nodes.
ha::outcome add_node_info(std::string& to, const admin_source& source, int node,
                          std::string_view text);
/// The process ids that SHOW POOL_PROCESSES has: a session is what Pgpool-II has a process for.
void add_process_count(std::string& to, const admin_source& source);
/// The rows of SHOW POOL_POOLS, or those of one process id; 0 stands for all of them.
ha::outcome add_process_info(std::string& to, const admin_source& source, int process,
                             std::string_view text);
/// The node's row of SHOW POOL_HEALTH_CHECK_STATS.
ha::outcome add_health_check(std::string& to, const admin_source& source, int node);
/// Ours: a row for each failover, as SHOW POOL_FAILOVERS has it.
void add_failovers(std::string& to, const admin_source& source);
/// What pcp_watchdog_info reads. `node`: -1 stands for all watchdog nodes.
/// Source: Pgpool-II, src/watchdog/watchdog.c, get_node_list_json.
ha::outcome add_watchdog_info(std::string& to, const ha::watchdog_report& report, int node);
/// The rows of SHOW POOL_STATUS.
void add_pool_status(std::string& to, const admin_source& source,
                     bool (*is_visible)(std::string_view parameter) = nullptr);

}  // namespace pgtorii::admin
