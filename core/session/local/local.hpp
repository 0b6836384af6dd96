#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/request_result.hpp"
#include "core/session/parts/session_state.hpp"

// The fourth stage: answers a request without a server, if that is possible.

namespace pgtorii::core {

/// Answers SHOW POOL_*, PGPOOL ..., EXPLAIN (ROUTE), and requests that need no server.
runtime::task<request_outcome> answer_command(session_state& session,
                                              const request_framing& framing);

}  // namespace pgtorii::core
