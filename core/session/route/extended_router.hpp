#pragma once

#include "core/session/parts/session_state.hpp"
#include "core/session/route/router.hpp"

namespace pgtorii::core {

// Chooses the node for each segment of an extended request: a run of messages that one node can
// serve.

/// Decodes a segment into client_request::items and routes it to one node, which is a standby only
/// if every statement allows that. Cuts the segment where a single node cannot serve it.
request_route route_extended(session_state& session, request_framing& framing);
}  // namespace pgtorii::core
