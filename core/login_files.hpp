#pragma once

#include "core/command_line.hpp"
#include "core/login/login_rules.hpp"

#include <string>
#include <vector>

namespace pgtorii::core {

inline login_files login_files_of(const command_line& call)
{
    return {
        .directory = call.config_file.parent_path(), .hba = call.hba_file, .key = call.key_file};
}

/// The files that decide who gets in, as far as they exist and count.
std::vector<std::string> rule_files_in_use(const command_line& call,
                                           const config::settings& values);

/// Remarks on files of rules that seem to count and do not: those beside pgpool.conf, and a
/// pool_hba.conf that is turned off.
std::vector<config::diagnostic> find_unused_rule_files(const command_line& call,
                                                       const config::settings& values);

}  // namespace pgtorii::core
