#pragma once

#include "core/login/login_rules.hpp"
#include "core/options/command_line.hpp"

#include <string>
#include <vector>

namespace pgtorii::core {

inline login_files login_files_of(const command_line& invocation, const config::config_file& file)
{
    return {.directory = invocation.config_file.parent_path(),
            .hba = invocation.hba_file,
            .key = invocation.key_file,
            .pgbouncer = file.pgbouncer};
}

/// Returns the authentication files that exist and are in use.
std::vector<std::string> login_files_in_use(const command_line& invocation,
                                            const config::config_file& file,
                                            const config::settings& values);

/// Reports authentication files that appear to apply but do not: files beside pgpool.conf that an
/// option overrides, and a pool_hba.conf that is turned off.
std::vector<config::diagnostic> find_unused_login_files(const command_line& invocation,
                                                        const config::settings& values);

}  // namespace pgtorii::core
