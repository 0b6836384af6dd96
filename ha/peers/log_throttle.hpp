#pragma once

#include "core/base/clock.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::ha {

/// Limits repeated log messages: each text is logged at most once a minute. No I/O.
class log_throttle {
public:
    static constexpr std::chrono::minutes interval{1};
    /// At most this many different texts are logged in an interval.
    static constexpr std::size_t count_max = 100;

    /// Returns true if the text should be logged now, and records that.
    bool should_log(std::string_view text, clock::time_point now)
    {
        std::erase_if(logged_, [now](const auto& each) { return now - each.at >= interval; });
        if (logged_.size() == count_max || has(text, now)) return false;
        logged_.push_back({std::string{text}, now});
        return true;
    }

    /// Returns true if the text was logged within the interval.
    bool has(std::string_view text, clock::time_point now) const
    {
        return std::ranges::any_of(logged_, [text, now](const entry& each) {
            return each.text == text && now - each.at < interval;
        });
    }

private:
    struct entry {
        std::string text;
        clock::time_point at;
    };
    std::vector<entry> logged_;
};

}  // namespace pgtorii::ha
