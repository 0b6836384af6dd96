#pragma once

#include "admin/cli/secret_prompt.hpp"
#include "admin/pcp_client/pcp_client_programs.hpp"

#include <iosfwd>
#include <span>

namespace pgtorii::admin::pcp_client {

/// Runs one of Pgpool-II's pcp_* programs. `arguments` begin with the program name. Returns the
/// exit code: 0, or 1 after a local or server error. Not thread-safe.
int run(const program& prog, std::span<const char* const> arguments, const secret_prompt& prompt,
        std::ostream& out, std::ostream& terminal);

}  // namespace pgtorii::admin::pcp_client
