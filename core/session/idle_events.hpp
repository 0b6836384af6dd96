#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// What happens while a session waits for its client.

/// What servers have said: notifications, the end of a link. False: the session is over.
bool handle_idle_events(connection_parts session);

}  // namespace pgtorii::core
