#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// Waits for what a route depends on: the catalog's answer, and standbys that have replayed what a
// causal read must see.

/// Waits a limited time for what the route depends on, then routes again with what is known.
runtime::task<unit_route> wait_to_route(connection_parts session, unit& what);

}  // namespace pgtorii::core
