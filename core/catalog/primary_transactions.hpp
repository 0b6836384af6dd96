#pragma once

#include "routing/rules/repair_memory.hpp"

#include <atomic>
#include <cstdint>
#include <mutex>

namespace pgtorii::core {

/// Remembers the first queries of the REPEATABLE READ transactions that have begun on a standby and
/// then needed the primary. All workers share it, because the client may retry on another
/// connection. Any thread.
class primary_transactions {
public:
    bool contains(std::uint64_t fingerprint) const
    {
        if (is_empty_.load(std::memory_order_acquire)) return false;
        const std::lock_guard guard{mutex_};
        return memory_.contains(fingerprint, {});
    }
    void remember(std::uint64_t fingerprint)
    {
        constexpr std::size_t count_max = 10'000;
        const std::lock_guard guard{mutex_};
        memory_.remember(fingerprint, {}, {}, count_max);
        is_empty_ = false;
    }

private:
    std::atomic<bool> is_empty_{true};
    mutable std::mutex mutex_;
    routing::repair_memory memory_;
};

}  // namespace pgtorii::core
