#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/request_result.hpp"
#include "core/session/parts/session_state.hpp"

// The fifth stage: gets a server connection that has the session's state.

namespace pgtorii::core {

/// Returns true if PAUSE holds the request back, or its transaction was lost with a server.
inline bool must_hold(const transaction& transaction, const checkout& checkout)
{
    return (transaction.status() == 'I' && checkout.is_blocked_by_pause()) ||
           transaction.is_lost() || transaction.is_displaced() || transaction.has_unreported_loss();
}
/// Waits for RESUME, and moves or replaces a lost transaction. Runs before the request is routed.
runtime::task<request_outcome> hold_request(session_state& session, request_framing& framing);

/// Returns a connection that needs no wait, as for almost every request, or null.
server_link* check_out_at_once(session_state& session, const request_framing& framing,
                               const request_route& route);
/// Returns the ready connection that usually comes with an awaited pool slot, or null.
server_link* check_out_after_queue(session_state& session, const request_framing& framing,
                                   const request_route& route);
/// Waits for a pool slot and a server, and replays the session's state. May change `route`.
/// Returns null if the client is gone or has received an error.
runtime::task<server_link*> check_out(session_state& session, const request_framing& framing,
                                      request_route& route);

}  // namespace pgtorii::core
