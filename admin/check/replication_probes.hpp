#pragma once

#include "admin/check/check_facts.hpp"
#include "ha/client/sql_connection_io.hpp"
#include "ha/orders/server_actions_io.hpp"

namespace pgtorii::admin::check {

/// Reads a server's replication settings and slots.
runtime::awaitable<replication_facts> ask_about_replication(ha::sql_connection& server);

/// Whether the standby `target.node` fails to connect to `target.other` with the primary_conninfo
/// that a failover would give it. False also if that cannot be tested.
runtime::awaitable<bool> fails_to_follow(ha::order_target target);

}  // namespace pgtorii::admin::check
