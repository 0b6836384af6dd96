#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/request_result.hpp"
#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// Waits for what a route depends on: the catalog's answer, and standbys that have replayed what a
// causal read must see.

/// Waits a limited time for what the route depends on, then routes again with what is known.
runtime::task<unit_route> wait_to_route(connection_parts session, unit& what);

/// Refuses the request if it was canceled meanwhile, or if a state check has failed its
/// transaction.
runtime::task<request_outcome> refuse_after_routing_wait(connection_parts session,
                                                         const unit& what);

}  // namespace pgtorii::core
