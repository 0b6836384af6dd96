#pragma once

#include "admin/check/check_facts.hpp"
#include "admin/check/check_findings.hpp"
#include "ha/record/cluster_record.hpp"

#include <vector>

namespace pgtorii::admin::check {

/// Finds replication slots that are invalid or left behind, or that a failover would lose or stall.
std::vector<config::diagnostic> check_slots(const configuration& conf, const cluster_facts& facts,
                                            const ha::cluster_record& record);

}  // namespace pgtorii::admin::check
