#pragma once

#include "admin/check/check_facts.hpp"
#include "admin/check/check_findings.hpp"
#include "ha/record/cluster_record.hpp"

#include <vector>

namespace pgtorii::admin::check {

/// Finds unmet requirements of synchronous_mode. If that mode is off, finds values of
/// synchronous_standby_names with which a single failure stops or loses commits.
std::vector<config::diagnostic> check_synchronous(const configuration& conf,
                                                  const cluster_facts& facts,
                                                  const ha::cluster_record& record);

}  // namespace pgtorii::admin::check
