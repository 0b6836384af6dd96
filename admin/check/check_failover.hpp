#pragma once

#include "admin/check/check_facts.hpp"
#include "admin/check/check_findings.hpp"

#include <vector>

namespace pgtorii::admin::check {

/// Finds settings that would block any failover. rehearsal.hpp checks the individual standbys.
std::vector<config::diagnostic> check_failover(const configuration& conf,
                                               const cluster_facts& facts);

}  // namespace pgtorii::admin::check
