#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/request_result.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

// Waits for the inputs of a routing decision: catalog lookups, and the replay on standbys for
// causal reads.

/// Waits a limited time for missing information, then routes the request again.
runtime::task<request_route> wait_to_route(session_state& session, request_framing& framing);

/// Refuses the request if it was canceled meanwhile, or if a state check has failed its
/// transaction.
runtime::task<request_outcome> refuse_after_routing_wait(session_state& session,
                                                         const request_framing& framing);

}  // namespace pgtorii::core
