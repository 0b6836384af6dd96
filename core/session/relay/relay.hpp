#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

#include <cstdint>

// The seventh stage: passes replies to the client, and the rest of the request to the server.

namespace pgtorii::core {

/// Holds the progress of relaying one request.
struct relay_state {
    enum class status : std::uint8_t {
        running,
        done,             ///< The request has been answered, or the client is gone.
        connection_lost,  ///< The client has not received an error yet.
        timed_out,  ///< The client paused too long in mid-request, and has received a FATAL error.
    };
    /// The connection that serves the request. Null if the request failed between two of them.
    server_connection* server;
    status now = status::running;

    bool is_running() const { return now == status::running; }
};

/// Moves all bytes that can be moved without a wait. Returns a task if the request changes servers
/// or has another segment; the caller awaits it. Otherwise the relay has ended or needs events.
[[nodiscard]] runtime::task<> relay(session_state& session, relay_state& state,
                                    const request_framing& framing);
/// Handles the events that relay() was waiting for.
void take_relay_events(session_state& session, relay_state& state, std::uint32_t events);

// Retries a read on the primary if a standby rejects or loses it before the client has received any
// of the answer.

/// Remembers that a statement writes, after a standby has rejected it and the primary has run it.
void remember_refusal(const session_state& session);

// Serves an extended request whose parts (segments) may go to different servers. The request
// changes servers only after the previous one has answered everything without an error.

/// The connection that now serves the request, and whether a segment had arrived. `server` is null
/// if the rest of the request is dropped and the client has received an error.
struct served_segment {
    server_connection* server = nullptr;
    bool has_arrived = false;
};

/// Returns true if outstanding replies and unsent bytes leave room for another segment.
bool may_take_segment(const client& client, const server_connection& server);
/// Serves the next segment of the current request, if it has arrived.
runtime::task<served_segment> serve_segment(session_state& session, server_connection& server);

// Forwards the remaining messages of a request as they arrive.

/// Nothing more is sent to a server that owes this many replies.
inline constexpr std::size_t ledger_size_max = 50'000;

/// Moves all bytes that can be moved now, in both directions. Returns false if `server` is lost.
bool pump(session_state& session, server_connection& server);

}  // namespace pgtorii::core
