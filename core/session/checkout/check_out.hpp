#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/request/session_work.hpp"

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
server_connection* check_out_at_once(session_state& session, const request_framing& framing,
                                     const request_route& route);
/// Returns the ready connection that usually comes with an awaited pool slot, or null.
server_connection* check_out_after_queue(session_state& session, const request_framing& framing,
                                         const request_route& route);
/// Waits for a pool slot and a server, and replays the session's state. May change `route`.
/// Returns null if the client is gone or has received an error.
runtime::task<server_connection*> check_out(session_state& session, const request_framing& framing,
                                            request_route& route);

// Finds a server connection for a request, waiting and rerouting as necessary.

/// Checks the result of a wait for a pool slot. Returns false if the session has no pool slot; the
/// client has then received an error or is gone.
bool has_taken_pool_slot(client& client, checkout::pool_slot_outcome outcome);
/// Prepares a connection for `route`, and falls back from an unavailable standby to the primary.
/// Returns null if the client has received an error or is gone. If `request` is given, the
/// connection may still need a reset that can be sent with it.
runtime::task<server_connection*> prepare_connection(session_state& session, request_route& route,
                                                     const request_framing* request = nullptr);
/// Prepares a connection for `route`, and starts over if the primary changes meanwhile. Returns
/// null if the client has received an error or is gone.
runtime::task<server_connection*> check_out_connection(session_state& session, request_route& route,
                                                       const request_framing* request = nullptr);

/// Checks out the next primary for a transaction of which no server has run anything, as a retry of
/// BEGIN would. Returns null if the client is gone or has received an error, which fails the
/// transaction.
runtime::task<server_connection*> move_to_next_primary(session_state& session);

/// Restarts on the primary a read-only transaction that has lost its server, for the analyzed
/// request. Returns false if the client is gone or has received an error, which fails the
/// transaction.
runtime::task<bool> move_transaction(session_state& session);

// Gets the pool slot for a request, on another server if a standby has none.
//
// A session with a standby's pool slot may wait for the primary's. A session with any slot waits
// for a standby's only briefly, and then reads elsewhere. So no two sessions wait for each other.

/// May send the first read of a transaction block elsewhere. Such a transaction holds a pool slot
/// of the primary, so those on one slow standby would soon leave none for writes.
void avoid_congested_standby(session_state& session, request_route& route);
/// Waits until the session has a pool slot for the route's node. May change `route`.
runtime::task<checkout::pool_slot_outcome> take_slot(session_state& session, request_route& route);

// Lets a client cancel or terminate the sessions that fill its pool.

/// Returns true if the request only signals other sessions, and has got a pool slot without
/// waiting.
bool take_slot_for_signal(session_state& session, const request_framing& framing);
/// Closes the connection of an extra pool slot after that request.
void release_signal_slot(session_state& session);

// Waits for the inputs of a routing decision: catalog lookups, and the replay on standbys for
// causal reads.

/// Waits a limited time for missing information, then routes the request again.
runtime::task<request_route> wait_to_route(session_state& session, request_framing& framing);

/// Refuses the request if it was canceled meanwhile, or if a state check has failed its
/// transaction.
runtime::task<request_outcome> refuse_after_routing_wait(session_state& session,
                                                         const request_framing& framing);

// Moves a session to another node.

/// Waits briefly until the standby `to` has all that the session may have read on `from`. Returns
/// false if it has not.
runtime::task<bool> catch_up(session_state& session, int to, int from);

// Releases the server connections that a session no longer needs or should leave.

/// Returns true if `server` can be replaced without the client noticing.
bool is_exchangeable(const session_state& session, const server_connection& server);
/// Returns true if the server is shutting down or being detached and holds no state of the session,
/// so that it need not wait for this client. The connection to a primary that shuts down is kept,
/// because no other server can replace it.
bool must_close_connection(const session_state& session, const server_connection& server);
/// Returns true if the session should close a connection to a server that is shutting down or being
/// detached.
bool has_connection_to_close(const session_state& session);
/// Releases the connections of an idle session to other sessions.
void release_idle_connections(session_state& session);
/// The same for a client that has left, once internal queries such as a standby's ROLLBACK have
/// been answered. That spares its connections the reset.
runtime::task<> release_after_internal_replies(session_state& session);
/// Resets each connection and returns it to the pool, or else closes it. Runs at the session's end.
runtime::task<> reset_and_release_connections(session_state& session);

}  // namespace pgtorii::core
