#pragma once

#include "admin/problems/problem.hpp"
#include "admin/problems/site_facts.hpp"

#include <vector>

/// Rules about what a promotion or the passing of time would expose. `pgtorii check`, too, reports
/// their findings as notices.
namespace pgtorii::admin::problems {

std::vector<problem> compare_archiving(const site_facts& site);
std::vector<problem> compare_login_rules(const site_facts& site);
std::vector<problem> compare_parameters(const site_facts& site);
std::vector<problem> find_rewind_obstacles(const site_facts& site);
std::vector<problem> find_fixed_timelines(const site_facts& site);
std::vector<problem> find_unbounded_copies(const site_facts& site);
std::vector<problem> find_expiring_server_certificates(const site_facts& site);

}  // namespace pgtorii::admin::problems
