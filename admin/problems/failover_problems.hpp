#pragma once

#include "admin/problems/configuration.hpp"
#include "admin/problems/problem.hpp"
#include "admin/problems/server_survey.hpp"
#include "ha/failover/failover_forecast.hpp"
#include "ha/record/cluster_record.hpp"
#include "ha/view/evidence.hpp"

#include <optional>
#include <vector>

/// Rules about a failover that has not begun.
namespace pgtorii::admin::problems {

/// Returns an empty forecast unless the primary responds, and pgtorii would replace it.
ha::failover_forecast forecast_of(const configuration& conf, const ha::cluster_evidence& evidence,
                                  const ha::cluster_record& record);

std::optional<problem> find_failover_obstacle(const configuration& conf,
                                              const ha::failover_forecast& forecast,
                                              const ha::cluster_record& record);

/// Reports the standbys that a failover could neither seal nor repoint.
std::vector<problem> find_fixed_conninfos(const configuration& conf,
                                          const ha::cluster_evidence& evidence,
                                          const server_surveys& surveys);

/// Gives notice that failover_command can lose synchronous commits, unless the file says so.
std::optional<problem> find_unguarded_failover(const configuration& conf,
                                               const ha::cluster_record& record);

}  // namespace pgtorii::admin::problems
