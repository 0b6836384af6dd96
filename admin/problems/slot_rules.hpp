#pragma once

#include "admin/problems/problem.hpp"
#include "admin/problems/site_facts.hpp"

#include <vector>

namespace pgtorii::admin::problems {

/// Reports the logical failover slots that stall now, or that a failover would stall or lose.
std::vector<problem> find_failover_slot_risks(const site_facts& site);

}  // namespace pgtorii::admin::problems
