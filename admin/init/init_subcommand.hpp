#pragma once

#include "admin/cli/secret_prompt.hpp"

#include <iosfwd>
#include <span>
#include <string>

namespace pgtorii::admin {

/// `pgtorii init`: asks a running cluster, and writes a working set of files for it. `out` gets the
/// SQL that the servers need, `terminal` all else. Returns the exit code: 1 if nothing was written,
/// or if the files fail their check after --apply.
int run_init(std::span<const std::string> arguments, const secret_prompt& ask, std::ostream& out,
             std::ostream& terminal);

}  // namespace pgtorii::admin
