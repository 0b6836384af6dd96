#pragma once

#include "core/base/result.hpp"
#include "core/links/cancel_registry.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "ha/view/cluster_view.hpp"
#include "ha/watchdog/peer_queries_io.hpp"

#include <cstdint>
#include <functional>
#include <string>

namespace pgtorii::core {

// Sends one cancel request to one other instance.

enum class peer_answer : std::uint8_t { found, unknown };

runtime::awaitable<result<peer_answer>>
cancel_at_client_port(runtime::executor home, ha::socket_address peer, runtime::tls_context_ptr tls,
                      std::string packet, clock::time_point deadline);

runtime::awaitable<result<peer_answer>> cancel_by_watchdog(ha::peer_queries& channel, int node,
                                                           std::string packet,
                                                           clock::time_point deadline);

/// Answers the requests of other watchdog nodes. `cancel` returns when the session has the request.
void serve_watchdog_cancels(ha::peer_queries& channel, const cancel_registry& keys,
                            std::function<runtime::awaitable<>(session_key)> cancel);

}  // namespace pgtorii::core
