#pragma once

#include "core/base/always_assert.hpp"

#include <algorithm>
#include <cstddef>
#include <span>
#include <vector>

namespace pgtorii::core {

/// Holds what has been read from a server and not yet handled: the beginning of a message, or the
/// replies to requests that were sent ahead. A long message is handled in parts instead. No I/O.
class reply_input {
public:
    std::span<const std::byte> unread() const { return std::span{bytes_}.subspan(offset_); }
    bool is_empty() const { return unread().empty() && !is_in_long_message(); }

    /// Makes `rest` the unread input. It may be the end of unread() itself.
    void keep(std::span<const std::byte> rest)
    {
        if (!rest.empty() && !bytes_.empty() && &rest.back() == &bytes_.back()) {
            offset_ = bytes_.size() - rest.size();
            return;
        }
        bytes_.assign(rest.begin(), rest.end());
        offset_ = 0;
        constexpr std::size_t reused_bytes_max = 4096;
        if (rest.empty() && bytes_.capacity() > reused_bytes_max) bytes_.shrink_to_fit();
    }
    void append(std::span<const std::byte> more)
    {
        bytes_.erase(bytes_.begin(), bytes_.begin() + static_cast<std::ptrdiff_t>(offset_));
        bytes_.insert(bytes_.end(), more.begin(), more.end());
        offset_ = 0;
    }

    /// Records that the beginning of a message has been handled, and `remaining` bytes are to come.
    void begin_long_message(std::size_t remaining, bool is_forwarded)
    {
        always_assert(!is_in_long_message());
        remaining_ = remaining;
        is_forwarded_ = is_forwarded;
    }
    bool is_in_long_message() const { return remaining_ > 0; }
    /// Returns true if a client has received only a part of a message, so that nothing else may be
    /// sent to it.
    bool is_forwarding() const { return is_in_long_message() && is_forwarded_; }
    /// Returns how many of the next `available` bytes belong to the long message, and counts them.
    std::size_t take_long_part(std::size_t available)
    {
        const auto count = std::min(remaining_, available);
        remaining_ -= count;
        return count;
    }

private:
    std::vector<std::byte> bytes_;
    std::size_t offset_ = 0;
    std::size_t remaining_ = 0;
    bool is_forwarded_ = false;
};

}  // namespace pgtorii::core
