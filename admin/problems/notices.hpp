#pragma once

#include "admin/problems/configuration.hpp"
#include "admin/problems/problem.hpp"
#include "ha/watchdog/watchdog_report.hpp"

#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

/// A notice reports what does no harm now, but may after a promotion or in time. It changes no exit
/// status. Those about the servers are in the rule_table().
namespace pgtorii::admin::problems {

/// Returns true if muted_notices names the code, or the code with this subject.
bool is_muted(const configuration& conf, std::string_view code, std::string_view subject);

/// Leaves out the muted findings, and gives the others the severity of a notice.
std::vector<problem> as_notices(const configuration& conf, std::vector<problem> found);

/// Returns the items of muted_notices that name no notice.
std::vector<std::string> unknown_muted_notices(const configuration& conf);

std::vector<problem> find_watchdog_notices(const ha::watchdog_report& report);

/// `space` is that of the file system of work_dir.
std::vector<problem> find_disk_notices(const std::filesystem::space_info& space);

}  // namespace pgtorii::admin::problems
