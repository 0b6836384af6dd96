#pragma once

#include "ha/orders/sql_action_io.hpp"

namespace pgtorii::ha {

/// Creates a physical replication slot. Returns the name if the slot was created; empty if it
/// existed, or if the name is empty. An invalidated slot is replaced.
runtime::awaitable<std::string> create_slot(sql_action& server, std::string name);

/// Fails if the primary `target.node` has a logical failover slot that `target.other` lacks.
runtime::awaitable<order_result> check_failover_slots(const order_target& target);

/// Executes an action that checks, drops or maintains replication slots.
runtime::awaitable<order_result> run_slot_order(const order_target& target,
                                                const failover_order& order);

}  // namespace pgtorii::ha
