#include "admin/show/local_time.hpp"

#include <fmt/format.h>

#include <array>
#include <ctime>
#include <string_view>

namespace pgtorii::admin {

namespace {

std::tm fields_of(std::chrono::system_clock::time_point when)
{
    const auto seconds = std::chrono::system_clock::to_time_t(when);
    std::tm local{};
    ::localtime_r(&seconds, &local);
    return local;
}

}  // namespace

std::string local_time(std::chrono::system_clock::time_point when)
{
    const auto local = fields_of(when);
    return fmt::format("{:04}-{:02}-{:02} {:02}:{:02}:{:02}", local.tm_year + 1900,
                       local.tm_mon + 1, local.tm_mday, local.tm_hour, local.tm_min, local.tm_sec);
}

std::string long_time(std::chrono::system_clock::time_point when)
{
    constexpr std::array<std::string_view, 7> days{"Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"};
    constexpr std::array<std::string_view, 12> months{"Jan", "Feb", "Mar", "Apr", "May", "Jun",
                                                      "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"};
    const auto local = fields_of(when);
    return fmt::format("{} {} {:2} {:02}:{:02}:{:02} {}",
                       days[static_cast<std::size_t>(local.tm_wday)],
                       months[static_cast<std::size_t>(local.tm_mon)], local.tm_mday, local.tm_hour,
                       local.tm_min, local.tm_sec, local.tm_year + 1900);
}

}  // namespace pgtorii::admin
