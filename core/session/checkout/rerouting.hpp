#pragma once

#include "core/session/checkout/setup_steps.hpp"
#include "core/session/parts/session_state.hpp"

// Decides how a checkout continues after a failure. Each function may change `route`, and returns
// false if no route is left; the client has then received an error or is gone.

namespace pgtorii::core {

/// Handles a connection that could not be opened.
bool reroute(session_state& session, request_route& route, const opening& outcome);
/// Handles a connection that cannot serve the request in its `state`. Sets `must_be_unused` if the
/// next attempt needs a connection that no session has used.
bool handle_unusable_connection(session_state& session, request_route& route, server_link& link,
                                connection_readiness state, bool& must_be_unused);
/// Closes a connection that did not take the session's LISTEN channels.
bool handle_failed_reclaim(session_state& session, request_route& route, server_link& link,
                           bool& must_be_unused);

}  // namespace pgtorii::core
