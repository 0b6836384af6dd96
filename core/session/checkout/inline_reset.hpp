#pragma once

#include "core/session/parts/session_state.hpp"

// A connection on which another client has run user code is reset before its next use. For a
// session without settings, the reset goes with the request, which saves a round trip.

namespace pgtorii::core {

/// Returns true if the connection lacks nothing of the session's settings but a reset, and that may
/// be sent with this request.
bool may_reset_inline(session_state& session, const request_framing& framing,
                      const server_link& link);

/// Queues the reset. It has no Sync, so after an error the server skips the request, and the
/// connection counts as lost. Nothing but the request may follow until the replies have come.
void queue_reset(session_state& session, server_link& link);

}  // namespace pgtorii::core
