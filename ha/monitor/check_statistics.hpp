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

/// The health checks of one server since the start, as SHOW POOL_HEALTH_CHECK_STATS counts them.
/// One check is an attempt with all its retries. A server that refuses the login is there: its
/// check has succeeded.
struct check_statistics {
    using wall_time = std::chrono::system_clock::time_point;

    std::uint64_t total_count = 0;  ///< Skipped ones included.
    std::uint64_t success_count = 0;
    std::uint64_t fail_count = 0;
    std::uint64_t skip_count = 0;  ///< The server was down already.
    std::uint64_t retry_count = 0;
    std::uint64_t retry_count_max = 0;  ///< Of one check.
    std::chrono::milliseconds duration_max{};
    std::chrono::milliseconds duration_min{};
    std::chrono::milliseconds duration_sum{};
    std::optional<wall_time> last;
    std::optional<wall_time> last_success;
    std::optional<wall_time> last_skip;
    std::optional<wall_time> last_failure;

    /// For each check that was not skipped; 0 before the first one.
    double average_retry_count() const { return average(static_cast<double>(retry_count)); }
    /// In milliseconds.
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
class check_tally {
public:
    enum class outcome : std::uint8_t {
        success,
        retry,  ///< Another attempt of the same check will follow.
        failure,
    };

    /// An attempt has ended.
    void on_attempt(outcome how, clock::time_point begun, clock::time_point ended,
                    check_statistics::wall_time wall);
    /// The server was not looked at.
    void on_skip(check_statistics::wall_time wall);

    const check_statistics& figures() const { return figures_; }

private:
    check_statistics figures_;
    std::optional<clock::time_point> begun_;  // the check under way, if it has been retried
    std::uint64_t retry_count_ = 0;           // of the check under way
};

/// Where other threads read the statistics of all servers. Any thread; they change once a period,
/// so one mutex will do.
class check_board {
public:
    void put(int node, const check_statistics& figures)
    {
        const std::lock_guard guard{mutex_};
        const auto id = static_cast<std::size_t>(node);
        if (id >= nodes_.size()) nodes_.resize(id + 1);
        nodes_[id] = figures;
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
