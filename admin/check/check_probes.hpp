#pragma once

#include "admin/check/check_facts.hpp"
#include "core/login/login_rules.hpp"
#include "core/runtime/tls/tls_context.hpp"

namespace pgtorii::admin::check {

/// Probes all servers concurrently, then tests online recovery, auth_query and the passwords in
/// pool_passwd on one of them. Changes nothing on the servers, and skips a server that stops
/// responding. `users` may be null.
cluster_facts probe_servers(const configuration& conf, const core::login_rules_ptr& users,
                            runtime::tls_contexts tls);

}  // namespace pgtorii::admin::check
