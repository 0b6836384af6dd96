#include "core/settings/keepalive_interval.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <utility>

namespace pgtorii::core {

namespace {

/// Returns zero for an unknown unit.
double milliseconds_per(std::string_view unit)
{
    constexpr auto units = std::to_array<std::pair<std::string_view, double>>(
        {{"", 1}, {"ms", 1}, {"s", 1e3}, {"min", 6e4}, {"h", 3.6e6}, {"d", 8.64e7}});
    const auto* const found = std::ranges::find(units, unit, [](auto& each) { return each.first; });
    return found == units.end() ? 0 : found->second;
}

}  // namespace

void keepalive_interval::note_timeout(std::string_view text)
{
    const auto start = text.find_first_of("0123456789");
    if (start == std::string_view::npos) return;  // DEFAULT or RESET
    std::uint32_t number = 0;
    const auto* const end = std::from_chars(text.begin() + start, text.end(), number).ptr;
    std::string_view unit{end, text.end()};
    unit.remove_prefix(std::min(unit.find_first_not_of(' '), unit.size()));
    unit = unit.substr(0, unit.find_first_of("' ;$\n"));
    // A fraction or another base leaves an unknown unit, and counts as a short timeout.
    const double scale = start > 0 && text[start - 1] == '.' ? 0 : milliseconds_per(unit);
    if (number == 0 && scale > 0) return;  // the timeout is off
    // A deferred BEGIN can outlast a timeout below a second, which must therefore always be
    // stopped.
    const double timeout = number * scale;
    milliseconds_ = static_cast<std::uint8_t>(
        std::min<double>(milliseconds_, timeout < 1000 ? 0 : timeout / 100));
}

}  // namespace pgtorii::core
