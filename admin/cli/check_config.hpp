#pragma once

#include "config/load/config_file.hpp"
#include "core/login/login_rules.hpp"
#include "core/options/command_line.hpp"
#include "core/runtime/tls/tls_context.hpp"

#include <iosfwd>

namespace pgtorii::admin {

/// The result of loading all files that pgtorii reads at startup, and pcp.conf.
struct checked_files {
    config::config_file configuration;  ///< Has the sorted diagnostics of all files.
    core::login_rules_ptr login;        ///< Null if there are errors.
    runtime::tls_contexts tls;
};

checked_files check_files(const core::command_line& call);

/// `--check-config`: loads all files that pgtorii reads at startup, and pcp.conf, and writes the
/// diagnostics to `out`, sorted by file and line. Returns the exit code: 1 if startup would fail.
int check_config(const core::command_line& call, std::ostream& out);

}  // namespace pgtorii::admin
