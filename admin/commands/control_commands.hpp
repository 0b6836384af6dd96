#pragma once

#include "core/options/command_line.hpp"

#include <iosfwd>

namespace pgtorii::admin::control {

/// Runs `status`, `switchover` or another client of the control socket. Returns an exit_code. With
/// --json, the errors of a valid command line also go to `out`.
int run(const core::command_line& call, std::ostream& out, std::ostream& terminal);

}  // namespace pgtorii::admin::control
