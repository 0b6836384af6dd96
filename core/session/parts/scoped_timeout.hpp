#pragma once

#include "core/base/clock.hpp"
#include "core/session/parts/client.hpp"

#include <cstdint>
#include <utility>

namespace pgtorii::core {

/// Limits all waits of a session while this object lives: they end when client::is_timed_out().
/// A session has one such timer, so a later start replaces an earlier one.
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
        client_.is_idle_limit_ = false;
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

}  // namespace pgtorii::core
