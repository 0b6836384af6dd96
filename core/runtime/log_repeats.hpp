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

/// Bounds what a flood of equal entries writes: of one text from one place at one level, about
/// clients of one host,
/// `count_max` pass in an `interval`; the others are counted. Pure: the time is an argument.
class repeats {
public:
    static constexpr std::uint64_t count_max = 10;
    static constexpr std::chrono::seconds interval{1};
    /// So many texts are followed at a time. The one that has come the least often makes room.
    static constexpr std::size_t text_count_max = 64;
    /// Of longer texts the beginning and the length are compared.
    static constexpr std::size_t text_bytes_max = 1000;

    /// An entry that came too often: what is left to tell of it.
    struct held_back {
        config::message_level level{};
        std::source_location where;
        std::string text;  ///< At most text_bytes_max of it.
        std::string host;  ///< Of the client that it was about; empty: none.
        std::uint64_t count = 0;
    };

    /// Whether this entry is written. Ask take_ended() first.
    bool lets_pass(config::message_level level, std::string_view text, std::string_view host,
                   const std::source_location& where, clock::time_point now);

    /// Forgets the intervals that are over, and returns what was held back in them.
    std::vector<held_back> take_ended(clock::time_point now);

private:
    struct followed {
        held_back what;
        std::size_t text_bytes = 0;
        std::uint64_t count = 0;
        clock::time_point until;
    };

    std::vector<followed> texts_;  // by the ends of their intervals
};

}  // namespace pgtorii::runtime::log
