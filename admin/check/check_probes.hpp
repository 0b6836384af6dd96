#pragma once

#include "admin/check/check_facts.hpp"
#include "core/login/login_rules.hpp"
#include "core/runtime/tls_context.hpp"

namespace pgtorii::admin::check {

/// Probes all servers concurrently, then queries one of them about recovery, auth_query and the
/// secrets of pool_passwd. Changes nothing there; a server that stops responding is skipped.
/// `users`: null if there are none.
cluster_facts probe_servers(const configuration& of, const core::login_rules_ptr& users,
                            runtime::tls_contexts tls);

}  // namespace pgtorii::admin::check
