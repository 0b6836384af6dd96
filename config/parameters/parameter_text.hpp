#pragma once

#include "config/parameters/parameter.hpp"

#include <string>

namespace pgtorii::config {

/// What a parameter does, which values it takes, and when a change counts.
std::string explained(const parameter& row);

/// The default as it is written in a file. Empty: the parameter is not set by default.
std::string written_default(const parameter& row);

}  // namespace pgtorii::config
