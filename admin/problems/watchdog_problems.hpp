#pragma once

#include "admin/problems/problem.hpp"
#include "ha/watchdog/watchdog_report.hpp"

#include <string>
#include <vector>

namespace pgtorii::admin::problems {

problem lost_watchdog_node(int id, std::string cause);

problem unresolved_peer(const std::string& name);

problem missing_quorum(std::size_t votes_needed, std::string cause);

std::vector<problem> find_watchdog_problems(const ha::watchdog_report& report);

}  // namespace pgtorii::admin::problems
