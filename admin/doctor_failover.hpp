#pragma once

#include "admin/doctor_facts.hpp"
#include "admin/doctor_words.hpp"

#include <vector>

namespace pgtorii::admin::doctor {

/// Finds what would block a failover, or stop commits after it.
std::vector<config::diagnostic> judge_failover(const configuration& of, const cluster_facts& facts);

}  // namespace pgtorii::admin::doctor
