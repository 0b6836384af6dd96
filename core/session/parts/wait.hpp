#pragma once

#include "core/base/clock.hpp"

#include <cstdint>
#include <optional>

// The terms of client::wait_until(), through which a session waits for anything but its next event.

namespace pgtorii::core {

enum class wait_result : std::uint8_t { done, canceled, timed_out, ended };

/// What ends a wait before its condition holds. Each value includes the earlier ones.
enum class interruption : std::uint8_t {
    none,
    termination,    ///< pgtorii or an administrator ends the session.
    disconnection,  ///< The client is gone, or a scoped_timeout has expired.
    cancel,         ///< The client has sent a cancel request, which stays pending.
};

struct wait_options {
    interruption ends_at = interruption::disconnection;
    std::optional<clock::duration> limit{};
    /// For a condition that no event announces: how often it is tested.
    std::optional<clock::duration> poll_period{};
    /// The condition depends on the cluster's state.
    bool watches_view = false;
};

}  // namespace pgtorii::core
