#pragma once

#include "core/base/clock.hpp"

#include <algorithm>
#include <chrono>

namespace pgtorii::core {

/// Limits the effort that one worker spends on caching results that may never be read again. No
/// I/O.
class cache_admission {
public:
    /// At most this many results per second are cached at the first run of their query.
    static constexpr int first_runs_max = 200;
    /// On average, reads spend at most 1/wait_ratio of the time waiting for a standby to catch up
    /// so that their result can be cached.
    static constexpr int wait_ratio = 100;
    /// A burst of waits may have this total length.
    static constexpr std::chrono::milliseconds wait_burst{200};

    /// Returns true if the result of a query that has not run recently may be cached.
    bool admit_first_run(clock::time_point now)
    {
        if (now >= second_ends_at_) {
            second_ends_at_ = now + std::chrono::seconds{1};
            first_runs_ = 0;
        }
        if (first_runs_ == first_runs_max) return false;
        ++first_runs_;
        return true;
    }

    /// Returns true if a read may wait for a standby, so that its result can be cached.
    bool may_wait(clock::time_point now) const
    {
        return wait_budget_full_at_ < now + wait_burst * wait_ratio;
    }
    /// Charges the longest possible wait to the waiting budget in advance, which limits concurrent
    /// waits too. end_wait() refunds the unused part.
    void begin_wait(clock::time_point now, clock::duration limit)
    {
        wait_budget_full_at_ = std::max(wait_budget_full_at_, now) + limit * wait_ratio;
    }
    void end_wait(clock::duration unused) { wait_budget_full_at_ -= unused * wait_ratio; }

private:
    clock::time_point second_ends_at_{};
    int first_runs_ = 0;
    // When the waits so far will again amount to no more than 1/wait_ratio of the elapsed time.
    clock::time_point wait_budget_full_at_{};
};

}  // namespace pgtorii::core
