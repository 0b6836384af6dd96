#include "core/statistics/pin_board.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::core {

std::vector<pin_board::pin> pin_board::all() const
{
    std::vector<pin> found;
    {
        const std::lock_guard guard{mutex_};
        for (const auto& [session, each] : pins_) found.push_back(each);
    }
    std::ranges::sort(found, {}, &pin::since);
    return found;
}

std::string pin_board::report_shortage(std::string_view user, std::string_view database,
                                       std::size_t slot_count,
                                       std::chrono::system_clock::time_point now)
{
    using namespace std::chrono_literals;
    const std::lock_guard guard{mutex_};
    if (std::chrono::abs(now - reported_at_) < 1min) return {};
    std::map<std::string_view, std::size_t> reasons;
    std::size_t total = 0;
    for (const auto& [session, each] : pins_) {
        const bool is_brief = now - each.since < 1s;  // most pins end with their transaction
        if (is_brief || (!user.empty() && each.user != user) ||
            (!database.empty() && each.database != database))
            continue;
        ++reasons[each.why];
        ++total;
    }
    if (total == 0 || 2 * total < slot_count) return {};
    reported_at_ = now;
    auto text = fmt::format("The connection limit is {}, and sessions are pinned by", slot_count);
    for (const auto& [why, count] : reasons) text += fmt::format(" {} ({}),", why, count);
    text.back() = '.';
    return text;
}

}  // namespace pgtorii::core
