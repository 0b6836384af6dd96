#pragma once

#include "core/session/parts/session_state.hpp"

// Makes the route of a read independent of how its driver packs and times the messages, for
// load_balance_driver_transactions.
//
// Inside a transaction block, a Sync only asks for ReadyForQuery and ends the skipping of messages
// after an error. So pgtorii may insert one, if it withholds the ReadyForQuery and does the
// skipping itself (client_stream::end_request). Each part is then a request like any other.

namespace pgtorii::core {

/// Returns true if split_batch() may shorten the request.
inline bool may_be_batch(const session_state& session, const request_framing& framing)
{
    return framing.type == request_framing::kind::extended &&
           (session.client.settings->load_balance_driver_transactions ||
            session.transaction.status() == 'T' || session.record.tracker.has_standby_snapshot());
}

/// Shortens `framing` so that its reads share no request with a statement that only the primary
/// can run: a BEGIN, setting or savepoint before them, or anything after them. Also separates a
/// Query from the Close messages before it. In any configuration, splits after a SET TRANSACTION or
/// LOCK that a prepared statement follows.
void split_batch(session_state& session, request_framing& framing);

/// Returns true if the incomplete request in the input has nothing that the client could notice
/// before its Sync, except an error. Such a request is better served whole.
bool may_await_sync(const session_state& session);

}  // namespace pgtorii::core
