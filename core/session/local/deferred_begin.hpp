#pragma once

// Saves the round trip of BEGIN, and spares the primary the transactions that only read from a
// standby. The session checks out the primary's connection as for any transaction, but answers
// BEGIN itself. The transaction starts there when a statement needs the primary or the client
// pauses; otherwise its end is answered here, too.

#include "core/links/server_link.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

/// Applications that connect for each request would never reach a fourth transaction.
inline bool may_defer_begin(const client& client, const transaction& transaction)
{
    return transaction.has_ended_several() || client.settings->load_balance_driver_transactions;
}

/// Returns true if the request is a BEGIN that needs no server for its answer.
bool is_deferrable_begin(const session_state& session, const request_framing& framing);
/// Returns true if the request is a BEGIN that has been answered without sending it to `link`.
bool defer_begin(session_state& session, server_link& link, const request_framing& framing);

/// Returns true if the request ends the deferred transaction, and has been answered.
bool end_deferred(session_state& session, const request_framing& framing);

/// Decides whether a request for the primary carries the deferred BEGIN there, or is a local
/// setting that goes to the standby which will serve the reads.
void route_deferred(session_state& session, const request_framing& framing, request_route& route);

}  // namespace pgtorii::core
