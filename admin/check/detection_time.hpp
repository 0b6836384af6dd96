#pragma once

#include "admin/check/check_facts.hpp"

#include <string>

namespace pgtorii::admin::check {

/// Returns a line that states how long the settings let a lost host, or a hung server, go
/// undetected on the slowest node. It assumes that each host name has one address.
std::string describe_detection(const configuration& conf);

}  // namespace pgtorii::admin::check
