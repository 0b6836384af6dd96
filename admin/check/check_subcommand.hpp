#pragma once

#include "core/options/command_line.hpp"

#include <iosfwd>

namespace pgtorii::admin {

/// The extent of a check. `servers` omits paths and ports, for a configuration that is meant for
/// another host.
enum class check_scope { everything, servers };

/// `pgtorii check`: does what `--check-config` does, probes the servers and checks the commands.
/// Writes the findings to `out`. Changes nothing. Returns the exit code: 1 if there is an error.
int run_check(const core::command_line& call, std::ostream& out,
              check_scope scope = check_scope::everything);

}  // namespace pgtorii::admin
