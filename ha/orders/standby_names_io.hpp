#pragma once

#include "ha/orders/server_actions_io.hpp"

namespace pgtorii::ha {

// The two actions by which synchronous_upkeep changes synchronous_standby_names.

runtime::awaitable<order_result> take_standby_names_lock(order_target target);
runtime::awaitable<order_result> change_standby_names(order_target target,
                                                      const failover_order& order);

}  // namespace pgtorii::ha
