#pragma once

#include "ha/orders/server_actions_io.hpp"

namespace pgtorii::ha {

// The actions that change where a standby gets its WAL from. "Sealing" stops it from streaming.

runtime::awaitable<order_result> follow_server(const order_target& target,
                                               const failover_order& order);
runtime::awaitable<order_result> restore_sender(const order_target& target,
                                                const failover_order& order);
runtime::awaitable<order_result> seal_server(const order_target& target,
                                             const failover_order& order);
runtime::awaitable<order_result> unseal_server(const order_target& target,
                                               const failover_order& order);

}  // namespace pgtorii::ha
