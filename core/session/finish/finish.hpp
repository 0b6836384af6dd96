#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/relay/relay.hpp"
#include "core/session/request/session_work.hpp"

// The last stage: the end of a request.

namespace pgtorii::core {

/// Returns true if the last reply to a relayed request depends on a server: the connection is lost,
/// the catalog must be checked, a commit confirmed, or the transaction aborted on the primary.
inline bool must_wait_to_close(const session_work& work, const relay_state& relayed)
{
    using enum held_replies::reason;
    return relayed.now != relay_state::status::done ||
           work.held.is_held_for(barrier | abort | catalog_check | signals);
}
/// Ends a relayed request whose last reply must wait for a server.
runtime::task<request_outcome> wait_and_close_request(session_state& session, relay_state relayed);
/// Ends any other relayed request. `server` is null if the request failed while changing servers.
request_outcome close_request(session_state& session, server_connection* server);

/// Every request ends here, once. Counts it if it was answered, and logs it. Returns false if the
/// session is over.
bool finish_request(session_state& session, request_result& result);

/// Ends the pipeline of a session that is over. The writes of a client that is gone run to their
/// end. The connection is closed if requests remain queued.
runtime::task<> abandon_pipeline(session_state& session);

// Queries the server, after a transaction with unknown effects, whether the catalog has changed and
// how names resolve. The check precedes ReadyForQuery, so that whatever the client does or triggers
// next is analyzed with the new catalog.

/// Runs the check, ends the transaction's writes, and sends ReadyForQuery. `server` is null if
/// lost.
runtime::task<> check_catalog(session_state& session, server_connection* server);

// The other reasons for which ReadyForQuery waits.

/// Sends the withheld replies to a commit if the synchronous standbys confirm a later commit, and
/// otherwise SQLSTATE 08007. `server` is null if the connection is lost.
runtime::task<> confirm_commit(session_state& session, server_connection* server);

/// Waits until the request's pg_cancel_backend() and pg_terminate_backend() calls have reached
/// their servers, so that the client's next action cannot overtake them. Then releases
/// ReadyForQuery. `server` is null if it was lost.
runtime::task<> wait_for_signals(session_state& session, server_connection* server);

}  // namespace pgtorii::core
