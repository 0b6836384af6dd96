#pragma once

#include "config/parameters/settings.hpp"
#include "core/base/clock.hpp"

#include <cstddef>
#include <cstdint>
#include <source_location>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::runtime::log {

/// Limits repeated log entries. Of those with the same text, source location, level and client
/// host, `count_max` are written in each `interval`, and the rest are only counted. No I/O or
/// clock.
class repeats {
public:
    static constexpr std::uint64_t count_max = 10;
    static constexpr std::chrono::seconds interval{1};
    /// At most this many messages are tracked. The least frequent one is evicted.
    static constexpr std::size_t text_count_max = 64;
    /// Longer messages are compared by their prefix and their length.
    static constexpr std::size_t text_bytes_max = 1000;

    /// The summary of a suppressed message.
    struct suppressed {
        config::message_level level{};
        std::source_location where;
        std::string text;  ///< Truncated to text_bytes_max.
        std::string host;  ///< The client's host, if any.
        std::uint64_t count = 0;
    };

    /// Returns true if this entry should be written. Call take_ended() first.
    bool should_write(config::message_level level, std::string_view text, std::string_view host,
                      const std::source_location& where, clock::time_point now);

    /// Removes the intervals that have ended, and returns the messages suppressed in them.
    std::vector<suppressed> take_ended(clock::time_point now);

private:
    struct tracked_message {
        suppressed what;
        std::size_t text_bytes = 0;
        std::uint64_t count = 0;
        clock::time_point until;
    };

    std::vector<tracked_message> texts_;  // sorted by `until`
};

}  // namespace pgtorii::runtime::log
