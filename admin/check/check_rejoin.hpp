#pragma once

#include "admin/check/check_facts.hpp"
#include "config/load/load.hpp"

#include <vector>

namespace pgtorii::admin::check {

/// Reports the settings that would keep pg_rewind from repairing a former primary.
std::vector<config::diagnostic> check_rejoin(const configuration& of, const cluster_facts& facts);

}  // namespace pgtorii::admin::check
