#pragma once

#include <array>
#include <atomic>
#include <bit>
#include <chrono>
#include <cstddef>
#include <cstdint>

namespace pgtorii {

/// A counter that one thread changes and any thread reads. With a single writer, it needs only a
/// plain load and store.
class relaxed_counter {
public:
    void add(std::uint64_t by = 1)
    {
        value_.store(value_.load(std::memory_order_relaxed) + by, std::memory_order_relaxed);
    }
    /// Subtracts from the counter.
    void take(std::uint64_t by = 1)
    {
        value_.store(value_.load(std::memory_order_relaxed) - by, std::memory_order_relaxed);
    }
    std::uint64_t get() const { return value_.load(std::memory_order_relaxed); }

private:
    std::atomic<std::uint64_t> value_{0};
};

/// A histogram of durations, for Prometheus.
struct duration_counts {
    /// The upper bounds grow by a factor of four from 64 us to 268 s. The last bucket is unbounded.
    static constexpr std::size_t bucket_count = 13;

    std::array<std::uint64_t, bucket_count> buckets{};
    std::chrono::microseconds sum{};

    /// Returns the upper bound of any bucket except the last.
    static constexpr std::chrono::microseconds end_of(std::size_t which)
    {
        return std::chrono::microseconds{64LL << (2 * which)};
    }
    static constexpr std::size_t bucket_of(std::chrono::microseconds length)
    {
        const auto count = length.count();
        if (count <= 64) return 0;
        const auto which = (std::bit_width(static_cast<std::uint64_t>(count - 1) >> 6) + 1) / 2;
        return static_cast<std::size_t>(which) < bucket_count ? static_cast<std::size_t>(which)
                                                              : bucket_count - 1;
    }

    void add(std::chrono::microseconds length)
    {
        ++buckets[bucket_of(length)];
        sum += length;
    }
    std::uint64_t total() const
    {
        std::uint64_t all = 0;
        for (const auto each : buckets) all += each;
        return all;
    }
    duration_counts& operator+=(const duration_counts& other)
    {
        for (std::size_t i = 0; i < bucket_count; ++i) buckets[i] += other.buckets[i];
        sum += other.sum;
        return *this;
    }
};

/// A histogram of durations that one thread changes and any thread reads.
class duration_histogram {
public:
    void add(std::chrono::nanoseconds length)
    {
        const auto whole = std::chrono::duration_cast<std::chrono::microseconds>(length);
        buckets_[duration_counts::bucket_of(whole)].add();
        sum_.add(static_cast<std::uint64_t>(whole.count()));
    }
    void clear()
    {
        for (auto& each : buckets_) each.take(each.get());
        sum_.take(sum_.get());
    }
    duration_counts get() const
    {
        duration_counts copy;
        for (std::size_t i = 0; i < copy.buckets.size(); ++i) copy.buckets[i] = buckets_[i].get();
        copy.sum = std::chrono::microseconds{sum_.get()};
        return copy;
    }

private:
    std::array<relaxed_counter, duration_counts::bucket_count> buckets_;
    relaxed_counter sum_;  // in microseconds
};

}  // namespace pgtorii
