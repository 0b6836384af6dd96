#pragma once

#include "core/base/clock.hpp"

#include <algorithm>
#include <chrono>
#include <cstdint>

namespace pgtorii::core {

/// Tracks whether the cached plans of a server connection may still use an object that a newer one
/// of the same name hides. PostgreSQL does not replan for that. `hidden_at` is the last time at
/// which such an object may have appeared.
class plan_age {
public:
    /// Records that the connection has no plan from before `now`. `has_ddl` is false for a standby
    /// that may not have replayed the DDL yet.
    void note_no_plans(clock::time_point now, bool has_ddl)
    {
        begun_at_ = now;
        has_ddl_ = has_ddl;
    }

    bool is_current(clock::time_point hidden_at, bool is_standby) const
    {
        constexpr std::chrono::hours lag_max{1};
        return begun_at_ > hidden_at &&
               (has_ddl_ || !is_standby || begun_at_ - lag_max > hidden_at);
    }
    /// Returns true if plans that are not current should be discarded again. Until a standby is
    /// known to have the DDL, the intervals double.
    bool is_discard_due(clock::time_point hidden_at, clock::time_point now) const
    {
        constexpr clock::duration interval_min = std::chrono::milliseconds{50};
        return begun_at_ <= hidden_at ||
               now - begun_at_ >= std::max(begun_at_ - hidden_at, interval_min);
    }

    /// Returns a logical timestamp after the DDL, which a standby must replay. Calls `request` if a
    /// new one is needed.
    std::uint64_t ticket(clock::time_point hidden_at, auto request)
    {
        if (ticket_for_ != hidden_at) ticket_ = request();
        ticket_for_ = hidden_at;
        return ticket_;
    }

private:
    clock::time_point begun_at_{};    // no plan is older
    clock::time_point ticket_for_{};  // the hidden_at for which ticket_ was requested
    std::uint64_t ticket_ = 0;
    bool has_ddl_ = false;  // the server had replayed the DDL at begun_at_
};

}  // namespace pgtorii::core
