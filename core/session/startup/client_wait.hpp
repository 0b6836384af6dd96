#pragma once

#include "core/runtime/loop/deadlines.hpp"
#include "core/session/parts/client.hpp"

#include <optional>

namespace pgtorii::core {

/// Times the steps in which a login waits for its client, and closes the connection if
/// login_pressure evicts it. A step is a whole message or the TLS handshake, so a client gains no
/// time by sending single bytes.
class client_wait {
public:
    explicit client_wait(client& owner) : client_(owner), check_(owner.events, event_pause) {}
    ~client_wait() { end_step(); }
    client_wait(const client_wait&) = delete;
    client_wait& operator=(const client_wait&) = delete;

    /// Call it before each wait for the client. The first call begins a step.
    void continue_step();
    void end_step();
    /// Call it when the client has logged in.
    void note_success();

private:
    client& client_;
    runtime::deadline check_;
    std::optional<clock::time_point> since_;
    bool was_slow_ = false;
};

}  // namespace pgtorii::core
