#pragma once

#include "core/command_line.hpp"

#include <iosfwd>

namespace pgtorii::admin {

/// `pgtorii check`: all that `--check-config` tells; then asks the servers, looks at the commands,
/// and writes to `out` what will not work, a line each. Changes nothing. Returns the exit code: 1
/// if there is an error.
int run_check(const core::command_line& call, std::ostream& out);

}  // namespace pgtorii::admin
