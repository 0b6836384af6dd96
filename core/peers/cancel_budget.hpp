#pragma once

#include "core/base/clock.hpp"

#include <chrono>
#include <map>
#include <string>
#include <string_view>

namespace pgtorii::core {

/// Limits the rate of forwarded cancel requests, which need no authentication, with leaky buckets.
/// A request that finds its session is refunded. The upper half of the common bucket is reserved
/// for addresses that have used little of their own. An IPv6 /64 counts as one address. Has no I/O.
class cancel_budget {
public:
    static constexpr int address_burst = 250;
    /// Replaces address_burst once half of total_burst is used.
    static constexpr int reserved_burst = 5;
    static constexpr std::chrono::milliseconds address_interval{100};
    static constexpr int total_burst = 2000;
    static constexpr std::chrono::milliseconds total_interval{5};

    /// Returns false if the request must not be forwarded.
    [[nodiscard]] bool take(std::string_view host, clock::time_point now);
    void refund(std::string_view host);

private:
    // Each bucket is stored as the time at which it will be empty.
    std::map<std::string, clock::time_point> by_address_;
    clock::time_point total_{};
    clock::time_point next_sweep_{};
};

}  // namespace pgtorii::core
