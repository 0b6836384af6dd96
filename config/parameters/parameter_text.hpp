#pragma once

#include "config/parameters/parameter.hpp"

#include <string>

namespace pgtorii::config {

/// Returns a text on what a parameter does, which values it takes, and when a change takes effect.
std::string explained(const parameter& row);

/// Returns the default as it is written in a file; empty if the parameter is not set by default.
std::string written_default(const parameter& row);

}  // namespace pgtorii::config
