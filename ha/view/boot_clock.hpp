#pragma once

#include "core/base/clock.hpp"

#include <chrono>
#include <ctime>

namespace pgtorii::ha {

/// Reads the clock of the consensus, which is monotonic and runs while the machine is suspended.
inline clock::time_point boot_now()
{
    timespec time{};
    ::clock_gettime(CLOCK_BOOTTIME, &time);
    return clock::time_point{std::chrono::seconds{time.tv_sec} +
                             std::chrono::nanoseconds{time.tv_nsec}};
}

}  // namespace pgtorii::ha
