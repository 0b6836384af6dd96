#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// Serves an extended unit whose parts may belong to several servers: before it changes servers
// everything that the first one owes has come, without an error.

/// The link that serves a unit now, and whether there was a segment to serve. Null: the rest of the
/// unit is not served, and the client has been told.
struct served_segment {
    server_link* link = nullptr;
    bool was_there = false;
};

/// More of a unit may be sent to its link: what it owes, and what waits to be sent, is bounded.
bool may_take_segment(const client& client, const server_link& link);
/// Serves the next segment of the unit at work, when it is there.
runtime::task<served_segment> serve_segment(connection_parts session, server_link& link);

}  // namespace pgtorii::core
