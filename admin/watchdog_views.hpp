#pragma once

#include "admin/metrics_page.hpp"
#include "admin/show_commands.hpp"
#include "ha/view/refusal.hpp"
#include "ha/watchdog/watchdog_report.hpp"

#include <string>

/// The watchdog for users, in all the ways in which they ask.
namespace pgtorii::admin {

/// SHOW POOL_WATCHDOG, our own: a row for each member, the one that is asked first. The table has
/// no rows while use_watchdog is off.
result_table pool_watchdog_table(const admin_source& source);

/// Appends what pcp_watchdog_info reads, or returns why there is nothing. `node`: -1 stands for all
/// members.
/// Source: Pgpool-II, src/watchdog/watchdog.c, get_node_list_json.
ha::outcome add_watchdog_info(std::string& to, const ha::watchdog_report& report, int node);

/// Adds nothing while use_watchdog is off.
void add_watchdog(metrics_page& page, const ha::watchdog_report& report);

}  // namespace pgtorii::admin
