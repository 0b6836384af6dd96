#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

/// Waits until the request's pg_cancel_backend() and pg_terminate_backend() calls have reached
/// their servers, so that the client's next action cannot overtake them. Then releases
/// ReadyForQuery. `link` is null if it was lost.
runtime::task<> wait_for_signals(session_state& session, server_link* link);

}  // namespace pgtorii::core
