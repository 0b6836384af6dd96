#pragma once

#include "ha/consensus/watchdog_message.hpp"

#include <algorithm>
#include <cstddef>
#include <deque>
#include <optional>
#include <utility>
#include <variant>
#include <vector>

namespace pgtorii::ha {

/// The send queue for one peer. It favors recent messages: a heartbeat replaces the queued one, and
/// a full queue drops its oldest message.
class peer_send_queue {
public:
    static constexpr std::size_t count_max = 32;

    void push(const watchdog_message& message)
    {
        const bool is_heartbeat =
            std::holds_alternative<watchdog_message::heartbeat>(message.content);
        if (is_heartbeat)
            std::erase_if(waiting_, [](const auto& each) { return each.is_heartbeat; });
        if (waiting_.size() == count_max) waiting_.pop_front();
        waiting_.push_back({is_heartbeat, encode(message)});
    }

    /// Removes and returns the oldest encoded message, or nullopt if the queue is empty.
    std::optional<std::vector<std::byte>> pop()
    {
        if (waiting_.empty()) return std::nullopt;
        auto bytes = std::move(waiting_.front().bytes);
        waiting_.pop_front();
        return bytes;
    }

    bool is_empty() const { return waiting_.empty(); }

private:
    struct entry {
        bool is_heartbeat;
        std::vector<std::byte> bytes;
    };
    std::deque<entry> waiting_;
};

}  // namespace pgtorii::ha
