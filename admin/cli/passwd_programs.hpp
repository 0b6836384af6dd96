#pragma once

#include "admin/cli/secret_prompt.hpp"
#include "core/options/command_line.hpp"

#include <iosfwd>
#include <span>
#include <string>

namespace pgtorii::admin {

/// pg_md5: prints hashes for pcp.conf, or writes hashes salted with the user name to pool_passwd.
/// `arguments` follow the program name. Returns the exit code, 0 or 1. Not thread-safe, because it
/// uses getopt.
int run_pg_md5(std::span<const std::string> arguments, const core::surroundings& environment,
               const secret_prompt& prompt, std::ostream& out, std::ostream& terminal);

/// pg_enc: encrypts passwords for pool_passwd. Otherwise like run_pg_md5().
int run_pg_enc(std::span<const std::string> arguments, const core::surroundings& environment,
               const secret_prompt& prompt, std::ostream& out, std::ostream& terminal);

}  // namespace pgtorii::admin
