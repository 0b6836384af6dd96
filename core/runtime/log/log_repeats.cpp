#include "core/runtime/log/log_repeats.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::runtime::log {

bool repeats::should_write(config::message_level level, std::string_view text,
                           std::string_view host, const std::source_location& where,
                           clock::time_point now)
{
    const auto beginning = text.substr(0, text_bytes_max);
    const auto found = std::ranges::find_if(texts_, [&](const tracked_message& each) {
        return each.what.where.line() == where.line() && each.text_bytes == text.size() &&
               each.what.level == level && each.what.text == beginning && each.what.host == host &&
               std::string_view{each.what.where.file_name()} == where.file_name();
    });
    if (found != texts_.end()) {
        if (++found->count <= count_max) return true;
        ++found->what.count;
        return false;
    }
    if (texts_.size() == text_count_max) {
        const auto rarest = std::ranges::min_element(texts_, {}, &tracked_message::count);
        if (rarest->what.count > 0) return true;  // every tracked message is being suppressed
        texts_.erase(rarest);
    }
    texts_.push_back({.what = {.level = level,
                               .where = where,
                               .text = std::string{beginning},
                               .host = std::string{host}},
                      .text_bytes = text.size(),
                      .count = 1,
                      .until = now + interval});
    return true;
}

std::vector<repeats::suppressed> repeats::take_ended(clock::time_point now)
{
    const auto first_open = std::ranges::find_if(
        texts_, [now](const tracked_message& each) { return each.until > now; });
    std::vector<suppressed> ended;
    for (auto each = texts_.begin(); each != first_open; ++each) {
        if (each->what.count > 0) ended.push_back(std::move(each->what));
    }
    texts_.erase(texts_.begin(), first_open);
    return ended;
}

}  // namespace pgtorii::runtime::log
