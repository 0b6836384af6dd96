#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

// Handles what servers send while a session waits for its client.

/// Handles notifications and closed connections. Returns false if the session is over.
bool handle_idle_events(session_state& session);

}  // namespace pgtorii::core
