#pragma once

#include "core/session/parts/session_state.hpp"

// Lets a client cancel or terminate the sessions that fill its pool.

namespace pgtorii::core {

/// Returns true if the request only signals other sessions, and has got a pool slot without
/// waiting.
bool take_slot_for_signal(session_state& session, const request_framing& framing);
/// Closes the connection of an extra pool slot after that request.
void release_signal_slot(session_state& session);

}  // namespace pgtorii::core
