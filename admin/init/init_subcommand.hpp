#pragma once

#include "admin/cli/secret_prompt.hpp"

#include <iosfwd>
#include <span>
#include <string>

namespace pgtorii::admin {

/// `pgtorii init`: inspects a running cluster, and writes a working configuration for it. The SQL
/// that the servers need goes to `out`, and all other output to `terminal`. Returns the exit code:
/// 1 if nothing was written, or if the files fail their check after --apply.
int run_init(std::span<const std::string> arguments, const secret_prompt& prompt, std::ostream& out,
             std::ostream& terminal);

}  // namespace pgtorii::admin
