#pragma once

#include "admin/check/check_facts.hpp"
#include "config/load/load.hpp"
#include "core/login/login_rules.hpp"

#include <vector>

namespace pgtorii::admin::check {

/// Reports unreachable servers, and failed logins of pgtorii's own users.
std::vector<config::diagnostic> check_logins(const configuration& conf, const cluster_facts& facts);

/// Reports users of pool_passwd whose passwords the server rejects.
std::vector<config::diagnostic> check_secrets(const configuration& conf,
                                              const cluster_facts& facts);

/// Reports servers that ask for passwords, if pgtorii has no way to learn those of clients.
std::vector<config::diagnostic> check_unknown_passwords(const configuration& conf,
                                                        const cluster_facts& facts,
                                                        const core::login_rules& rules);

/// Warns if pool_hba.conf rejects all users that auth_query would look up.
std::vector<config::diagnostic> check_lookup_rules(const configuration& conf,
                                                   const core::login_rules& rules);

}  // namespace pgtorii::admin::check
