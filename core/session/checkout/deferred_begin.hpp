#pragma once

#include "core/links/server_connection.hpp"
#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

// Saves the round trip of BEGIN, and spares the primary the transactions that only read from a
// standby. The session checks out the primary's connection as for any transaction, but answers
// BEGIN itself. The transaction starts there when a statement needs the primary or the client
// pauses; otherwise its end is answered here, too.

namespace pgtorii::core {

/// Applications that connect for each request would never reach a fourth transaction.
inline bool may_defer_begin(const client& client, const transaction& transaction)
{
    return transaction.has_ended_several() || client.settings->load_balance_driver_transactions;
}

/// Returns true if the request is a BEGIN that needs no server for its answer.
bool is_deferrable_begin(const session_state& session, const request_framing& framing);
/// Returns true if the request is a BEGIN that has been answered without sending it to `server`.
bool defer_begin(session_state& session, server_connection& server, const request_framing& framing);

/// Returns true if the request ends the deferred transaction, and has been answered.
bool end_deferred(session_state& session, const request_framing& framing);

/// Decides whether a request for the primary carries the deferred BEGIN there, or is a local
/// setting that goes to the standby which will serve the reads.
void route_deferred(session_state& session, const request_framing& framing, request_route& route);

// Starts on the primary a deferred transaction, whose BEGIN pgtorii has answered itself.

/// Returns true if the transaction is deferred, and no server has run any part of it.
bool is_unstarted_transaction(const session_state& session);

/// Returns true once the transaction is too old to stay deferred; until then, keeps a timer armed.
/// The limit bounds the delay of now() and of the server's timeouts.
bool has_deferral_expired(session_state& session);

/// Sends BEGIN to the primary once it may be deferred no longer. Always returns true: the session
/// continues.
runtime::task<bool> begin_between_requests(session_state& session);

// While a standby or the cache serves a session, the primary sees it as idle. PostgreSQL stops
// idle_session_timeout and idle_in_transaction_session_timeout at any message, and starts them
// again at ReadyForQuery.

/// Stops the primary's timeout with a Flush if a standby's request takes long. Arms a timer.
void suspend_idle_timeout(session_state& session);

/// Stops a timeout that is too short to outlast the checkout of a standby's connection.
void suspend_short_timeout(session_state& session);

/// Restarts the timeout with a Sync, at a bounded rate, after a request that was served elsewhere.
void restart_idle_timeout(session_state& session);

}  // namespace pgtorii::core
