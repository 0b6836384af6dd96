#pragma once

#include "admin/problems/configuration.hpp"
#include "admin/problems/problem.hpp"
#include "ha/record/cluster_record.hpp"
#include "ha/view/cluster_view.hpp"
#include "ha/view/evidence.hpp"

#include <vector>

namespace pgtorii::admin::problems {

/// Returns the problems of the servers, as the running process sees them. Applies the rules of
/// server_problems.hpp and login_problems.hpp, and adds problems from the node statuses and from
/// blocked failovers.
std::vector<problem> find_cluster_problems(const configuration& conf, const ha::cluster_view& view,
                                           const ha::cluster_evidence& evidence,
                                           const ha::cluster_record& record);

}  // namespace pgtorii::admin::problems
