#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// Waits for what a route depends on: the catalog's answer, and standbys that have replayed what a
// causal read must see.

/// Waits, bounded, for what the unit's way depends on, and routes it again. After that it takes
/// what there is.
runtime::task<unit_route> wait_to_route(connection_parts session, unit& what);

}  // namespace pgtorii::core
