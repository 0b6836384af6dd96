#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

// In the common pool, a session's movable startup parameters are recorded settings. A reset would
// give it the pool's values instead, so the session moves to its own pool before it can run one.

/// Returns true if the analyzed request is proven to reset no setting, and to leave nothing that
/// would keep the session on its connection.
bool suits_common_pool(session_state& session, const request_framing& framing);

/// Moves the session to its own pool for good. Returns false if that has ended the session.
runtime::task<bool> move_to_own_pool(session_state& session);

}  // namespace pgtorii::core
