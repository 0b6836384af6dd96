#pragma once

#include "admin/check/check_facts.hpp"
#include "config/load/load.hpp"
#include "core/login/login_rules.hpp"

#include <vector>

namespace pgtorii::admin::check {

/// Servers that can't be reached, and users of pgtorii's own whom they don't let in.
std::vector<config::diagnostic> check_logins(const configuration& of, const cluster_facts& facts);

/// Users of pool_passwd whose secrets don't log in.
std::vector<config::diagnostic> check_secrets(const configuration& of, const cluster_facts& facts);

/// Reports servers that ask for passwords, if pgtorii has no way to learn those of clients.
std::vector<config::diagnostic> check_unknown_passwords(const configuration& of,
                                                        const cluster_facts& facts,
                                                        const core::login_rules& rules);

}  // namespace pgtorii::admin::check
