#pragma once

#include "admin/pcp_client/pcp_client_programs.hpp"

#include <span>
#include <string>

namespace pgtorii::admin::pcp_client {

/// Reads a command line, the program's name first, as getopt_long does for Pgpool-II: it writes to
/// standard error what is wrong with an option. Throws refused. Not for several threads at once.
call parse_call(const program& what, std::span<const char* const> arguments);

std::string help_text(const program& what);

}  // namespace pgtorii::admin::pcp_client
