#pragma once

#include "admin/problems/login_problems.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "ha/client/connection_loan.hpp"
#include "ha/view/cluster_view.hpp"

#include <string>
#include <vector>

namespace pgtorii::admin::problems {

/// Logs in to the first of `servers` that accepts the login, and runs `auth_query`, unless that is
/// empty, for the login's own user. A server that is down or full does not count as a failure.
runtime::awaitable<lookup_test> test_lookup(runtime::executor executor,
                                            std::vector<ha::node_view> servers, ha::check_login as,
                                            std::string auth_query, runtime::tls_context_ptr tls);

/// Does the same on a connection that has just logged in to `node`, and ends the loan.
runtime::awaitable<lookup_test> test_lookup(ha::connection_loan loan, int node, ha::check_login as,
                                            std::string auth_query);

}  // namespace pgtorii::admin::problems
