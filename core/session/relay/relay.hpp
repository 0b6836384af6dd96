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
        done,       ///< The request has been answered, or the client is gone.
        link_lost,  ///< The client has not received an error yet.
        timed_out,  ///< The client paused too long in mid-request, and has received a FATAL error.
    };
    /// The connection that serves the request. Null if the request failed between two of them.
    server_link* link;
    status now = status::running;

    bool is_running() const { return now == status::running; }
};

/// Moves all bytes that can be moved without a wait. Returns a task if the request changes servers
/// or has another segment; the caller awaits it. Otherwise the relay has ended or needs events.
[[nodiscard]] runtime::task<> relay(session_state& session, relay_state& state,
                                    const request_framing& framing);
/// Handles the events that relay() was waiting for.
void take_relay_events(session_state& session, relay_state& state, std::uint32_t events);

}  // namespace pgtorii::core
