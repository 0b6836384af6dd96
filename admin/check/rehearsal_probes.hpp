#pragma once

#include "admin/check/rehearsal_facts.hpp"
#include "ha/orders/server_actions_io.hpp"

namespace pgtorii::admin::check {

/// Reads the number of free replication slots and the pg_hba.conf hash of `target.node`.
runtime::awaitable<rehearsal_facts> read_rehearsal_facts(ha::order_target target);

/// Connects from the host of `target.node` to `target.other`, with the primary_conninfo that a
/// failover would give it. A primary also tries the primary_conninfo of `target.other`, as it does
/// when it rejoins.
runtime::awaitable<stream_test> test_stream(ha::order_target target, bool is_standby);

}  // namespace pgtorii::admin::check
