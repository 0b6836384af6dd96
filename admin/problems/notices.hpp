#pragma once

#include "admin/problems/configuration.hpp"
#include "admin/problems/problem.hpp"
#include "admin/problems/server_survey.hpp"
#include "ha/record/cluster_record.hpp"
#include "ha/view/evidence.hpp"
#include "ha/watchdog/watchdog_report.hpp"

#include <chrono>
#include <filesystem>
#include <vector>

/// A notice reports what does no harm now, but may after a promotion or in time. It changes no exit
/// status. These functions leave out what muted_notices names.
namespace pgtorii::admin::problems {

std::vector<problem> find_server_notices(const configuration& conf,
                                         const ha::cluster_evidence& evidence,
                                         const ha::cluster_record& record,
                                         const server_surveys& surveys,
                                         std::chrono::system_clock::time_point now);

std::vector<problem> find_watchdog_notices(const configuration& conf,
                                           const ha::watchdog_report& report);

/// `space` is that of the file system of work_dir.
std::vector<problem> find_disk_notices(const configuration& conf,
                                       const std::filesystem::space_info& space);

}  // namespace pgtorii::admin::problems
