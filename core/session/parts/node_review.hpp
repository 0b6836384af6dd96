#pragma once

#include "core/base/clock.hpp"

#include <algorithm>
#include <chrono>
#include <cstdint>

namespace pgtorii::core {

/// Decides when a session must reconsider its load balance node. `epoch` is always
/// cluster_context::balance_epoch().
class node_review {
public:
    bool is_due(std::uint16_t epoch, clock::time_point now) const
    {
        return epoch != epoch_ ||
               (is_pending_ && static_cast<std::int32_t>(ticks_of(now) - due_) > 0);
    }
    /// Records that the session has the right node.
    void settle(std::uint16_t epoch)
    {
        *this = {};
        epoch_ = epoch;
    }
    void postpone(std::uint16_t epoch, clock::time_point until)
    {
        if (epoch != epoch_) settle(epoch);
        is_pending_ = true;
        due_ = ticks_of(until);
    }
    /// Records that a wait to change nodes has failed. The retry interval doubles, up to about a
    /// minute.
    void back_off(std::uint16_t epoch, clock::time_point now)
    {
        postpone(epoch, now + std::chrono::seconds{1 << failure_count_});
        failure_count_ = static_cast<std::uint8_t>(std::min(failure_count_ + 1, 6));
    }
    bool has_failed_wait() const { return failure_count_ > 0; }

private:
    /// Converts a time to 10 ms ticks. They wrap around, and can be compared for eight months.
    static std::uint32_t ticks_of(clock::time_point time)
    {
        return static_cast<std::uint32_t>(time.time_since_epoch() / std::chrono::milliseconds{10});
    }

    std::uint32_t due_ = 0;
    std::uint16_t epoch_ = 0;
    std::uint8_t failure_count_ = 0;
    bool is_pending_ = false;
};

}  // namespace pgtorii::core
