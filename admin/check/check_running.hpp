#pragma once

#include "config/load/load.hpp"

#include <string>
#include <vector>

namespace pgtorii::admin::check {

/// Returns the current problems that only the running pgtorii can know, or none if it cannot be
/// asked. They are warnings, because they would not prevent a start.
std::vector<config::diagnostic> check_running_process(const std::string& config_file);

}  // namespace pgtorii::admin::check
