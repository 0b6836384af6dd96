#pragma once

#include "admin/check/rehearsal_facts.hpp"
#include "ha/orders/server_actions_io.hpp"

namespace pgtorii::admin::check {

/// Connects from the host of `target.node` to `target.other`, with the primary_conninfo that a
/// failover would give it. A primary also tries the primary_conninfo of `target.other`, as it does
/// when it rejoins.
runtime::awaitable<stream_test> test_stream(ha::order_target target, bool is_standby);

}  // namespace pgtorii::admin::check
