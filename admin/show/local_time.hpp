#pragma once

#include <chrono>
#include <string>

namespace pgtorii::admin {

/// Local time, as `YYYY-MM-DD HH:MM:SS`.
std::string local_time(std::chrono::system_clock::time_point when);
/// The same in C's long form: `Sun Nov 22 21:46:00 2026`.
std::string long_time(std::chrono::system_clock::time_point when);

}  // namespace pgtorii::admin
