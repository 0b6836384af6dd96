#pragma once

#include "admin/pcp_client/pcp_client_programs.hpp"

#include <span>
#include <string>

namespace pgtorii::admin::pcp_client {

/// Parses a command line that begins with the program name. As in Pgpool-II, getopt_long reports
/// invalid options on standard error. Throws `refused`. Not thread-safe.
parsed_args parse_args(const program& prog, std::span<const char* const> arguments);

std::string help_text(const program& prog);

}  // namespace pgtorii::admin::pcp_client
