#pragma once

#include "core/base/clock.hpp"

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>

namespace pgtorii::core {

/// The server processes to which pgtorii has sent a possible write within the last few seconds.
/// It may forget a process earlier. Any thread.
class recent_writers {
public:
    void add(std::uint32_t pid, clock::time_point now)
    {
        auto& slot = slots_[pid % slots_.size()];
        if (const auto entry = entry_of(pid, now); slot.load() != entry) slot.store(entry);
    }

    bool contains(std::uint32_t pid, clock::time_point now) const
    {
        const auto entry = slots_[pid % slots_.size()].load();
        // Accept the previous period, and the next, because another worker's clock may be ahead.
        return entry >= entry_of(pid, now) - 1 && entry <= entry_of(pid, now) + 1;
    }

private:
    /// Entries expire after one or two periods, because a new server process can reuse a PID.
    static constexpr std::chrono::seconds period{4};

    static std::uint64_t entry_of(std::uint32_t pid, clock::time_point at)
    {
        return std::uint64_t{pid} << 32U |
               static_cast<std::uint32_t>(at.time_since_epoch() / period);
    }

    std::array<std::atomic<std::uint64_t>, 4096> slots_{};
};

}  // namespace pgtorii::core
