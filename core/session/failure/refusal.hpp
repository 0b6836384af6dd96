#pragma once

#include "core/session/parts/session_state.hpp"
#include "core/session/request/session_work.hpp"

#include <span>

// Decides what the refusal of a request outside a transaction block means for the session. Clients
// go on after an error, or have sent their next requests already. So the decision depends on the
// refused request alone:
//
//     it leaves a transaction block open   the block has begun, and has failed
//     it only reads or changes rows        ERROR
//     anything else                        FATAL, because later statements may depend on it

namespace pgtorii::core {

/// Sends the client the answer to a request that has been refused outside a transaction block,
/// without ReadyForQuery. `messages` begins with the request. Returns false if the session ends.
bool answer_refusal(session_state& session, const request_framing& framing,
                    std::span<const std::byte> messages);

/// Ends the session if the refused extended request has reached a Query, or only Close messages
/// precede one. Discarding the request up to its Sync would leave the client waiting for that
/// Query's ReadyForQuery.
void end_for_refused_query(session_state& session, const request_framing& framing);

/// Returns true if a statement's text shows that it changes the session beyond its transaction.
bool changes_session(const routing::statement_facts& statement);

// Ends requests that cannot be served completely.

/// Drops an unsent request. The client has received the error.
void skip_request(session_state& session, const request_framing& framing);
/// Sends a Sync to the other connections that have served parts of the request. If a part has
/// failed, first provokes an error there, so that all servers roll back.
void end_request_elsewhere(session_state& session, const server_connection* at);
/// Undoes the other servers' parts of a request that has failed before its Sync. Inside a
/// transaction an error does that; outside, only closing the connection is certain.
void roll_back_open_segments(session_state& session);
/// Undoes a partly sent request, and drops the rest up to the Sync. The client has the error.
void abandon_request(session_state& session);

/// Enforces the limits for prepared statements. PostgreSQL has none, but here one client could
/// exhaust the memory of all. Returns true if the client has received a FATAL error.
bool refuses_statements(client& client, const session_record& record);
/// Returns the error for lost session state, which the client would otherwise not notice.
protocol::pg_error state_lost_error(const checkout& checkout, const pinning& pinning, int node);
/// Sends the FATAL error of a shutdown, unless a message to the client is incomplete.
void report_shutdown(session_state& session);
/// Returns whether the session is over. A client that pgtorii disconnects receives the reason.
inline bool is_session_over(session_state& session)
{
    if (session.client.is_ending) [[unlikely]]
        report_shutdown(session);
    return session.client.is_over();
}
/// Returns `outcome`, or session_ended if the session is over.
inline request_outcome unless_session_ended(session_state& session, request_outcome outcome)
{
    return is_session_over(session) ? request_outcome::session_ended : outcome;
}
/// Ends a request that got no server connection, and reports the client's refusal. A transaction
/// block must have failed already; see fail_request().
request_outcome refuse_request(session_state& session, const request_framing& framing);

}  // namespace pgtorii::core
