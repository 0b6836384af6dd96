#pragma once

#include "config/load/load.hpp"
#include "config/parameters/settings.hpp"

#include <string>
#include <vector>

namespace pgtorii::config {

/// Remarks on settings with which clients can't be served. `file`: the name of the configuration
/// file, for the remarks.
std::vector<diagnostic> find_unserved(const settings& values, const std::string& file);

}  // namespace pgtorii::config
