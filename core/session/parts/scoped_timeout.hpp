#pragma once

#include "core/base/clock.hpp"
#include "core/runtime/loop/task.hpp"
#include "core/session/parts/client.hpp"

#include <cstdint>
#include <utility>

namespace pgtorii::core {

/// Limits all waits of a session while this object lives: they end when client::is_timed_out().
/// A session has one such timer, so a later start replaces an earlier one. A pause inside a limited
/// wait uses a runtime::deadline of its own with event_pause.
class scoped_timeout {
public:
    explicit scoped_timeout(client& owner) : client_(owner) {}
    scoped_timeout(client& owner, clock::duration limit) : client_(owner) { start(limit); }
    ~scoped_timeout() { stop(); }
    scoped_timeout(const scoped_timeout&) = delete;
    scoped_timeout& operator=(const scoped_timeout&) = delete;

    /// Zero means no limit.
    void start(clock::duration limit)
    {
        if (limit == clock::duration::zero()) return;
        client_.home.loop.arm(client_.timeout_, limit);
        is_started_ = true;
    }
    void stop()
    {
        if (std::exchange(is_started_, false)) client_.timeout_.disarm();
    }

private:
    client& client_;
    bool is_started_ = false;
};

/// Waits for an event before the current request is sent. Returns false if the time has passed, or
/// the client has canceled the request or is gone.
runtime::task<bool> wait_for_event(client& client, std::uint32_t event, clock::duration limit);

}  // namespace pgtorii::core
