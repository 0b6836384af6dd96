#pragma once

#include "config/load/load.hpp"
#include "core/command_line.hpp"
#include "core/login/login_rules.hpp"
#include "core/runtime/tls_context.hpp"

#include <iosfwd>

namespace pgtorii::admin {

/// All files that a start reads, and pcp.conf.
struct checked_files {
    config::load_outcome configuration;  ///< With the remarks on all files, in order.
    core::login_rules_ptr login;         ///< Null: there are errors.
    runtime::tls_contexts tls;
};

checked_files check_files(const core::command_line& call);

/// `--check-config`: reads all files that a start reads, and pcp.conf, and writes what is wrong
/// with them to `out`, file by file in the order of lines. Returns the exit code: 1 if a start
/// would fail.
int check_config(const core::command_line& call, std::ostream& out);

}  // namespace pgtorii::admin
