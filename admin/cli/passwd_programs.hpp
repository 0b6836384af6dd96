#pragma once

#include "admin/cli/secret_prompt.hpp"
#include "core/command_line.hpp"

#include <iosfwd>
#include <span>
#include <string>

namespace pgtorii::admin {

/// pg_md5: prints hashes for pcp.conf, or puts those with the user's name into pool_passwd.
/// `arguments` are those behind the program's name. Returns the exit code, 0 or 1. Not for several
/// threads at once (getopt).
int run_pg_md5(std::span<const std::string> arguments, const core::surroundings& around,
               const secret_prompt& ask, std::ostream& out, std::ostream& terminal);

/// pg_enc: encrypts passwords for pool_passwd; else the same.
int run_pg_enc(std::span<const std::string> arguments, const core::surroundings& around,
               const secret_prompt& ask, std::ostream& out, std::ostream& terminal);

}  // namespace pgtorii::admin
