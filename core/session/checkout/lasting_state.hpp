#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

// No reset removes the names of custom settings, or dblink connections.

/// Asks for both if user code has run on `server`. If it has a dblink connection, or the answer
/// is unknown, it will serve no other session.
runtime::task<> discover_lasting_state(session_state& session, server_connection& server);
/// Does that on all connections, once DISCARD ALL has ended the pin for user code. Always returns
/// true: the session continues.
runtime::task<bool> check_after_discard(session_state& session);

}  // namespace pgtorii::core
