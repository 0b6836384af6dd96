#pragma once

#include "admin/cli/secret_prompt.hpp"
#include "admin/pcp_client/pcp_client_programs.hpp"

#include <iosfwd>
#include <span>

namespace pgtorii::admin::pcp_client {

/// Does what Pgpool-II's program of that name does. `arguments` begin with its name. Returns the
/// exit code: 0, or 1 if anything has failed, also on the server. Not for several threads at once.
int run(const program& what, std::span<const char* const> arguments, const secret_prompt& ask,
        std::ostream& out, std::ostream& terminal);

}  // namespace pgtorii::admin::pcp_client
