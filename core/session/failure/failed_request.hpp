#pragma once

#include "core/session/parts/request_result.hpp"
#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// Units that are not served to their end.

/// A unit that could not be served: the client has its error, the rest of the unit is dropped.
void skip_request(read_parts session, const unit& what);
/// The client's Sync ends the unit on the links that have served other parts of it, too. What has
/// failed on one of them is undone on all: an error of ours makes the servers roll back.
void end_request_elsewhere(read_parts session, const server_link* at);
/// A unit has failed where its Sync can't tell it: other servers undo their parts of it. Inside a
/// transaction an error does that; outside of one the connection's end is the only certain way.
void drop_unended_parts(refusal_parts session);
/// A unit's rest can't be served. The client has its error; what was done of the unit is undone,
/// and the rest up to the Sync is dropped.
void abandon_request(refusal_parts session);

/// Sends the FATAL error of a shutdown, unless a message to the client is incomplete.
void report_shutdown(refusal_parts session);
/// Returns whether the session is over. A client that pgtorii disconnects receives the reason.
inline bool is_session_over(refusal_parts session)
{
    if (session.client().is_ending) [[unlikely]]
        report_shutdown(session);
    return session.client().is_over();
}
/// Returns `outcome`, or session_ended if the session is over.
inline request_outcome unless_over(refusal_parts session, request_outcome outcome)
{
    return is_session_over(session) ? request_outcome::session_ended : outcome;
}
/// Answers a request that the client has canceled while it waited. Returns `pending` if it has not.
request_outcome refuse_if_canceled(refusal_parts session, const unit& what);
/// Ends a request that got no server connection. The client has received the error.
request_outcome refuse_request(refusal_parts session, const unit& what);

}  // namespace pgtorii::core
