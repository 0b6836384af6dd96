#pragma once

#include "core/base/clock.hpp"
#include "routing/rules/decision.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>

namespace pgtorii::core {

/// Counts durations in buckets whose upper bound is at most 25 % or 4.1 us above the lower one.
class latency_histogram {
public:
    void add(std::chrono::nanoseconds time)
    {
        if (++counts_[bucket_of(time)] > count_max) [[unlikely]]
            halve();
    }
    void remove(std::chrono::nanoseconds time)
    {
        if (auto& count = counts_[bucket_of(time)]; count > 0) --count;
    }
    /// Returns the upper bound of the bucket that holds the quantile, or zero if there is none.
    std::chrono::nanoseconds quantile(double share) const;
    latency_histogram& operator+=(const latency_histogram& other);

private:
    static constexpr int unit_bits = 12;
    static constexpr std::size_t bucket_count = 112;  // up to 73 minutes
    /// Low enough that adding two histograms cannot overflow a bucket.
    static constexpr std::uint32_t count_max = 0x7fff'ffff;

    static std::size_t bucket_of(std::chrono::nanoseconds time)
    {
        const auto units = (static_cast<std::uint64_t>(time.count()) >> unit_bits) + 4;
        const auto octave = static_cast<std::size_t>(std::bit_width(units)) - 3;
        return std::min(octave * 4 + (units >> octave) - 4, bucket_count - 1);
    }
    /// Halves all counts, which preserves the quantiles.
    void halve();

    std::array<std::uint32_t, bucket_count> counts_{};
};

/// Determines how an execution is counted. A call on the primary has the value of its
/// routing::reason.
enum class execution_kind : std::uint8_t {
    standby = static_cast<std::uint8_t>(routing::reason::local_command) + 1,
    cache,
    local,  ///< A deferred BEGIN, or the end of a transaction that the primary has not seen.
    error,
};

constexpr execution_kind on_primary(routing::reason why)
{
    return static_cast<execution_kind>(why);
}

/// Holds the statistics of one statement shape, user and database.
struct query_counts {
    std::array<std::uint64_t, static_cast<std::size_t>(execution_kind::error) + 1> executions{};
    std::uint64_t rows = 0;
    clock::duration total_time{};
    clock::duration max_time{};
    clock::duration wait_time{};
    latency_histogram times;

    void add(execution_kind kind, std::uint64_t row_count, clock::duration time)
    {
        ++executions[static_cast<std::size_t>(kind)];
        rows += row_count;
        total_time += time;
        max_time = std::max(max_time, time);
        times.add(time);
    }
    /// Adds a further Execute of a portal to its execution, which was counted as `kind` with the
    /// duration `earlier`.
    void extend(execution_kind kind, clock::duration earlier, std::uint64_t row_count,
                clock::duration time, bool has_failed);
    /// Adds the time of a Parse, Bind or PREPARE that was sent without an Execute.
    void add_preparation(clock::duration time)
    {
        total_time += time;
        max_time = std::max(max_time, time);
    }
    /// Counts a statement that was never sent.
    void add_refusal() { ++executions[static_cast<std::size_t>(execution_kind::error)]; }
    query_counts& operator+=(const query_counts& other);

    std::uint64_t count(execution_kind kind) const
    {
        return executions[static_cast<std::size_t>(kind)];
    }
    std::uint64_t primary_calls() const;
    /// Returns the number of successful executions.
    std::uint64_t calls() const;
    std::uint64_t errors() const { return count(execution_kind::error); }
    bool is_empty() const { return calls() == 0 && errors() == 0 && total_time.count() == 0; }
    /// Returns the most frequent reason of the calls on the primary.
    std::optional<routing::reason> primary_reason() const;
    clock::duration mean_time() const;
    clock::duration p99_time() const { return std::min(times.quantile(0.99), max_time); }
};

}  // namespace pgtorii::core
