#pragma once

#include "core/command_line.hpp"

#include <iosfwd>

namespace pgtorii::admin {

/// `pgtorii check`: does what `--check-config` does, probes the servers and checks the commands.
/// Writes the findings to `out`. Changes nothing. Returns the exit code: 1 if there is an error.
int run_check(const core::command_line& call, std::ostream& out);

}  // namespace pgtorii::admin
