#pragma once

#include "core/base/clock.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::ha {

/// Keeps the log readable while a cause lasts: each text passes once a minute. Pure: the time is an
/// argument.
class complaint_list {
public:
    static constexpr std::chrono::minutes interval{1};
    /// So many different texts pass in an interval, whoever invents more.
    static constexpr std::size_t count_max = 100;

    /// Whether the text should be written now.
    bool lets_pass(std::string_view text, clock::time_point now)
    {
        std::erase_if(told_, [now](const auto& each) { return now - each.at >= interval; });
        if (told_.size() == count_max || has(text, now)) return false;
        told_.push_back({std::string{text}, now});
        return true;
    }

    /// It has passed within the interval.
    bool has(std::string_view text, clock::time_point now) const
    {
        return std::ranges::any_of(told_, [text, now](const entry& each) {
            return each.text == text && now - each.at < interval;
        });
    }

private:
    struct entry {
        std::string text;
        clock::time_point at;
    };
    std::vector<entry> told_;
};

}  // namespace pgtorii::ha
