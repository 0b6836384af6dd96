#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

#include <chrono>
#include <cstdint>

// The first stage: finds the next request in the client's input.

namespace pgtorii::core {

/// How long to wait for the next message of a request that the client writes in parts.
inline constexpr std::chrono::milliseconds partial_request_wait{5};

/// Returns the next request, as far as it has arrived, and reads from the client if necessary.
/// Its type is `none` if the session must wait for more.
request_framing read_request(session_state& session);
/// Returns the next part (segment) of a partly sent request, as far as it has arrived, and reads
/// from the client if necessary. After an error, drops everything up to the Sync.
request_framing next_segment(session_state& session, server_connection& server);

/// Ends a request early, with a Sync at this offset in the client's input. The client does not get
/// its ReadyForQuery. Returns the length of the input up to there.
std::size_t insert_sync(session_state& session, std::size_t offset);

/// Handles completed cancel requests, an expired currval() reservation, eviction and changed idle
/// limits.
void note_rare_events(session_state& session, std::uint32_t events);

/// Handles the events of a wait. Any input restarts the idle time: a long message may be slow.
inline void note_idle(session_state& session, std::uint32_t events)
{
    constexpr std::uint32_t rare =
        event_cancel_sent | event_reservation | event_limits | event_evicted;
    if (events & event_client_in) session.idle_time.end();
    if (events & rare) note_rare_events(session, events);
}

/// Waits briefly for the rest of a request. If nothing arrives, the part received is served: the
/// client may be waiting for a reply, since PostgreSQL reports an error at once.
runtime::task<> wait_for_rest(session_state& session,
                              std::chrono::milliseconds limit = partial_request_wait);

// Keeps buffered requests within request_memory_max. Half of it is for clients that have yet to
// queue for a connection. Beyond that half, a client queues first, and its request stays in the
// socket. The other half is thus held only by requests that can be sent, and no pool waits for
// another.

/// Waits for a pool slot and for memory. The session keeps the slot until the request is served. If
/// it gets none, the request is read nevertheless, because its refusal depends on its content.
runtime::task<> admit_request(session_state& session, std::size_t wanted);

}  // namespace pgtorii::core
