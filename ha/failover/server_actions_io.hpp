#pragma once

#include "core/runtime/executor.hpp"
#include "core/runtime/tls_context.hpp"
#include "ha/failover/failover_order.hpp"
#include "ha/view/cluster_config.hpp"

namespace pgtorii::ha {

/// The servers of an order, as failover_order names them.
struct order_target {
    runtime::executor home;
    runtime::tls_context_ptr tls;
    node_config node;
    node_config other;
    node_config sender;
};

/// Carries out an order that consists of SQL. Each one is bounded in time and can be repeated.
runtime::awaitable<order_result> run_sql_order(order_target target, failover_order order);

}  // namespace pgtorii::ha
