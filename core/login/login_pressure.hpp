#pragma once

#include "core/base/clock.hpp"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>

namespace pgtorii::core {

/// Counts the logins that wait for their client, and decides when to stop accepting and which of
/// them to close. A login that waits for a server is not counted: it holds a client slot, and must
/// not keep cancel requests out. `limit` is client_limits::login_count. Has no I/O. Any thread.
class login_pressure {
public:
    /// A client that takes this long for a step is slow. Its login calls evict() at this interval.
    static constexpr std::chrono::seconds check_period{1};
    /// How long a client may take for a step while the limit is exceeded.
    static constexpr std::chrono::seconds stall_limit{10};
    /// Replaces stall_limit while new connections cannot be accepted.
    static constexpr std::chrono::seconds urgent_stall_limit{2};

    void begin_wait() { ++count_; }
    void end_wait() { --count_; }
    bool is_empty() const { return count_ == 0; }

    /// Returns true if no connection may be accepted. The margin holds a whole listen backlog, so
    /// that one round of evictions reaches a valid client at its end.
    bool is_full(std::size_t limit) const
    {
        constexpr std::size_t backlog = 4096;
        return count_ >= limit + std::max(limit, backlog);
    }
    /// Records that a connection was left in the listen backlog.
    void note_backlog(clock::time_point now) { backlog_at_ = now; }
    /// Records that a slow client has logged in. Other slow clients are then probably just busy,
    /// like an application that computes thousands of SCRAM proofs.
    void note_slow_login(clock::time_point now) { slow_login_at_ = now; }

    /// Returns true if a login that has waited since `since` must be closed. That ends its wait.
    bool evict(std::size_t limit, clock::time_point since, clock::time_point now)
    {
        const auto stalled = now - std::max(since, slow_login_at_.load());
        const bool is_urgent = backlog_at_.load() >= now - check_period;
        if (is_urgent && (stalled >= urgent_stall_limit || now - since >= stall_limit)) {
            end_wait();
            return true;
        }
        if (stalled < stall_limit) return false;
        for (auto count = count_.load(); count > limit;) {
            if (count_.compare_exchange_weak(count, count - 1)) return true;
        }
        return false;
    }

private:
    std::atomic<std::size_t> count_{0};
    std::atomic<clock::time_point> backlog_at_{clock::time_point::min()};
    std::atomic<clock::time_point> slow_login_at_{clock::time_point::min()};
};

}  // namespace pgtorii::core
