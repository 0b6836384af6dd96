#pragma once

#include "core/runtime/control/executor.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "ha/client/sql_connection_io.hpp"
#include "ha/orders/failover_order.hpp"
#include "ha/view/cluster_config.hpp"

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

namespace pgtorii::ha {

struct idle_connection {
    std::unique_ptr<sql_connection> server;
    clock::time_point since;
};
/// Idle connections by host and port. The actions of one switchover share them, so that clients
/// wait for fewer logins.
using idle_connections = std::map<std::pair<std::string, int>, idle_connection>;

/// The connection settings of the servers that a failover_order names by ID.
struct order_target {
    runtime::executor home;
    runtime::tls_context_ptr tls;
    node_config node;
    node_config other;
    node_config sender;
    std::shared_ptr<idle_connections> idle;  ///< Null: each action has its own connections.
    /// Runs a query on `node` without a login, as monitor::ask() does. May be empty.
    std::function<runtime::awaitable<std::optional<std::string>>(std::string)> ask_quickly{};
};

/// Runs an action on a server that consists of SQL. Each one is bounded in time and can be
/// repeated.
runtime::awaitable<order_result> run_sql_order(order_target target, failover_order order);

}  // namespace pgtorii::ha
