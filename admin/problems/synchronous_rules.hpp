#pragma once

#include "admin/problems/problem.hpp"
#include "admin/problems/site_facts.hpp"

#include <vector>

/// Rules about synchronous replication, now and after one failure.
namespace pgtorii::admin::problems {

/// Reports the requirements of synchronous_mode that are not met.
std::vector<problem> find_synchronous_mode_obstacles(const site_facts& site);

/// Reports the standbys whose application_name differs from backend_application_name, so that
/// synchronous_mode cannot use them.
std::vector<problem> find_wrong_standby_names(const site_facts& site);

/// Reports that commits wait now, or would after the failure of one server.
std::vector<problem> find_waiting_commits(const site_facts& site);

/// Reports that a failover can lose synchronous commits, or would weaken their protection.
std::vector<problem> find_unprotected_commits(const site_facts& site);

}  // namespace pgtorii::admin::problems
