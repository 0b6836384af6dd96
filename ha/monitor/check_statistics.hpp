#pragma once

#include "core/base/clock.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

namespace pgtorii::ha {

/// The health checks of one server since startup, as SHOW POOL_HEALTH_CHECK_STATS counts them. One
/// check is an attempt with all its retries. A server that rejects the login is alive, so its check
/// counts as a success.
struct check_statistics {
    using wall_time = std::chrono::system_clock::time_point;

    std::uint64_t total_count = 0;  ///< Includes skipped checks.
    std::uint64_t success_count = 0;
    std::uint64_t fail_count = 0;
    std::uint64_t skip_count = 0;  ///< The server was down already.
    std::uint64_t retry_count = 0;
    std::uint64_t retry_count_max = 0;  ///< The most retries in a single check.
    std::chrono::milliseconds duration_max{};
    std::chrono::milliseconds duration_min{};
    std::chrono::milliseconds duration_sum{};
    std::optional<wall_time> last;
    std::optional<wall_time> last_success;
    std::optional<wall_time> last_skip;
    std::optional<wall_time> last_failure;

    /// Returns the mean over all checks that were not skipped, or 0 if there were none.
    double average_retry_count() const { return average(static_cast<double>(retry_count)); }
    /// Returns the mean duration in milliseconds.
    double average_duration() const { return average(static_cast<double>(duration_sum.count())); }

    friend bool operator==(const check_statistics&, const check_statistics&) = default;

private:
    double average(double sum) const
    {
        const auto count = total_count - skip_count;
        return count == 0 ? 0 : sum / static_cast<double>(count);
    }
};

/// Counts the checks of one server from their attempts.
class check_counter {
public:
    enum class outcome : std::uint8_t {
        success,
        retry,  ///< Another attempt of the same check will follow.
        failure,
    };

    /// Records an attempt that has ended.
    void on_attempt(outcome result, clock::time_point begun, clock::time_point ended,
                    check_statistics::wall_time wall);
    /// Records a skipped check.
    void on_skip(check_statistics::wall_time wall);

    const check_statistics& statistics() const { return statistics_; }

private:
    check_statistics statistics_;
    std::optional<clock::time_point> begun_;  // start of the current check, if it was retried
    std::uint64_t retry_count_ = 0;           // retries of the current check
};

/// Shares the health check statistics of all servers between threads. They change only once a
/// period, so one mutex is enough.
class shared_check_statistics {
public:
    void put(int node, const check_statistics& statistics)
    {
        const std::lock_guard guard{mutex_};
        const auto id = static_cast<std::size_t>(node);
        if (id >= nodes_.size()) nodes_.resize(id + 1);
        nodes_[id] = statistics;
    }
    /// The index is the node id; servers without a health check may be missing at the end.
    std::vector<check_statistics> all() const
    {
        const std::lock_guard guard{mutex_};
        return nodes_;
    }

private:
    mutable std::mutex mutex_;
    std::vector<check_statistics> nodes_;
};

}  // namespace pgtorii::ha
