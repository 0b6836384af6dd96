#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/request_result.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/relay/relay.hpp"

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
/// Ends any other relayed request. `link` is null if the request failed while changing servers.
request_outcome close_request(session_state& session, server_link* link);

/// Every request ends here, once. Counts it if it was answered, and logs it. Returns false if the
/// session is over.
bool finish_request(session_state& session, request_result& result);

}  // namespace pgtorii::core
