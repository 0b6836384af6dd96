#pragma once

#include "core/base/clock.hpp"

#include <atomic>
#include <chrono>
#include <cstdint>

namespace pgtorii::ha {

/// Limits the extra samples of WAL positions for reads that could as well go to the primary.
///
/// A sample is a query on every server. For a table that is written all the time, nearly each write
/// would need one, which costs more than it takes off the primary unless many reads share it.
class wait_budget {
public:
    static constexpr clock::duration period = std::chrono::seconds(1);
    /// A period has so many samples, and one more for each `reads_per_sample` reads that wait.
    static constexpr std::uint64_t samples_per_period = 50;
    static constexpr std::uint64_t reads_per_sample = 32;

    /// Returns true if a read may wait. Call it once for each read, on any thread.
    bool admit(clock::time_point now)
    {
        if (now < spent_until_.load(std::memory_order_relaxed)) return false;
        admitted_.fetch_add(1, std::memory_order_relaxed);
        return true;
    }

    /// Counts a sample ahead of the poll, unless no admitted read can have caused it. Call it on
    /// the control thread.
    void note_extra_sample(clock::time_point now)
    {
        const auto reads = admitted_.exchange(0, std::memory_order_relaxed);
        if (reads == 0) return;
        if (now >= period_end_) {
            period_end_ = now + period;
            sample_count_ = read_count_ = 0;
        }
        read_count_ += reads;
        if (++sample_count_ >= samples_per_period + read_count_ / reads_per_sample)
            spent_until_.store(period_end_, std::memory_order_relaxed);
    }

private:
    std::atomic<clock::time_point> spent_until_{clock::time_point::min()};
    std::atomic<std::uint64_t> admitted_{0};  // since the last extra sample
    clock::time_point period_end_ = clock::time_point::min();
    std::uint64_t sample_count_ = 0;
    std::uint64_t read_count_ = 0;
};

}  // namespace pgtorii::ha
