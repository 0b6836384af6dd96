#pragma once

#include "core/session/parts/stage_parts.hpp"
#include "core/session/route/router.hpp"

namespace pgtorii::core {

// Which server serves which part of an extended unit.

/// Reads the messages of a segment into work_->items, and decides for all of them: it goes to one
/// server, a standby only when every statement in it may. Cuts it where one server can't serve it
/// all.
unit_route route_extended(route_parts session, unit& what);
}  // namespace pgtorii::core
