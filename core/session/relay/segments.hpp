#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

// Serves an extended request whose parts (segments) may go to different servers. The request
// changes servers only after the previous one has answered everything without an error.

/// The connection that now serves the request, and whether a segment had arrived. `link` is null if
/// the rest of the request is dropped and the client has received an error.
struct served_segment {
    server_link* link = nullptr;
    bool has_arrived = false;
};

/// Returns true if outstanding replies and unsent bytes leave room for another segment.
bool may_take_segment(const client& client, const server_link& link);
/// Serves the next segment of the current request, if it has arrived.
runtime::task<served_segment> serve_segment(session_state& session, server_link& link);

}  // namespace pgtorii::core
