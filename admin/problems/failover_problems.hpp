#pragma once

#include "admin/problems/configuration.hpp"
#include "admin/problems/problem.hpp"
#include "admin/problems/site_facts.hpp"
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

/// Reports the servers that cannot reload, because their configuration files have an error.
std::vector<problem> find_unreloadable_servers(const site_facts& site);

/// Reports the standbys that a failover could neither seal nor repoint.
std::vector<problem> find_unsealable_standbys(const site_facts& site);

/// Reports the servers on which a failover or switchover needs ALTER SYSTEM, but may not run it.
std::vector<problem> find_missing_alter_system(const site_facts& site);

/// Gives notice that failover_command can lose synchronous commits, unless the file says so.
std::vector<problem> find_unguarded_failover(const site_facts& site);

}  // namespace pgtorii::admin::problems
