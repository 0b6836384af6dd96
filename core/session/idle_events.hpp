#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/stage_access.hpp"

namespace pgtorii::core {

// Handles what servers send while a session waits for its client.

/// Handles notifications and closed connections. Returns false if the session is over.
bool handle_idle_events(connection_access session);

}  // namespace pgtorii::core
