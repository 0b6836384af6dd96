#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/stage_parts.hpp"

#include <cstdint>

// The first stage: finds the next request in the client's input.

namespace pgtorii::core {

/// Returns the next request, as far as it has arrived, and reads from the client if necessary.
/// Its type is `none` if the session must wait for more.
unit read_request(read_parts session);
/// The next segment of a unit whose first one was sent, as far as it is there; reads from the
/// client when that is needed. After an error everything up to the Sync is dropped.
unit next_segment(read_parts session, server_link& link);

/// See note_idle().
void note_rare_events(client& client, lease& lease, idle_time& idle_time, std::uint32_t events);

/// What a wait has brought. Each byte of the client starts its time anew, since a long message may
/// come slowly.
inline void note_idle(client& client, lease& lease, idle_time& idle_time, std::uint32_t events)
{
    constexpr std::uint32_t rare = event_cancel_sent | event_keeping | event_limits | event_evicted;
    if (events & event_client_in) idle_time.end();
    if (events & rare) note_rare_events(client, lease, idle_time, events);
}

/// Waits for more of a unit that the client has begun. It may still be on its way; or the client
/// waits itself for what becomes of its messages, since PostgreSQL tells an error at once: then it
/// pauses, and what is there is served.
runtime::task<> wait_for_rest(idle_parts session);

}  // namespace pgtorii::core
