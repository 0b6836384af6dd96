#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

// Gets the pool slot for a request, on another server if a standby has none.
//
// A session with a standby's pool slot may wait for the primary's. A session with any slot waits
// for a standby's only briefly, and then reads elsewhere. So no two sessions wait for each other.

namespace pgtorii::core {

/// May send the first read of a transaction block elsewhere. Such a transaction holds a pool slot
/// of the primary, so those on one slow standby would soon leave none for writes.
void avoid_congested_standby(session_state& session, request_route& route);
/// Waits until the session has a pool slot for the route's node. May change `route`.
runtime::task<checkout::pool_slot_outcome> take_slot(session_state& session, request_route& route);

}  // namespace pgtorii::core
