#pragma once

#include "core/base/tally.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

namespace pgtorii::ha {

/// One failover, switchover, or loss of a standby, as it went.
struct failover_record {
    struct phase {
        std::string name;
        std::chrono::milliseconds length{};
    };
    std::uint64_t epoch = 0;  ///< Zero: no server was named.
    std::string kind{};       ///< "failover", "switchover", "standby lost".
    int node = -1;            ///< The old primary, or the server that was lost.
    int new_primary = -1;
    std::chrono::system_clock::time_point started{};
    std::vector<phase> phases{};
    std::string outcome{};  ///< "done", or why not.
};

/// The same of all since the start, summed up.
struct failover_totals {
    /// By kind, and whether it was done.
    std::map<std::pair<std::string, bool>, std::uint64_t> counts;
    std::map<std::string, duration_counts> steps;
};

/// Where SHOW finds what has happened. Any thread.
class failover_board {
public:
    static constexpr std::size_t count_max = 100;

    void add(failover_record what)
    {
        const std::lock_guard guard{mutex_};
        ++totals_.counts[{what.kind, what.outcome == "done"}];
        for (const auto& phase : what.phases) totals_.steps[phase.name].add(phase.length);
        if (records_.size() == count_max) records_.pop_front();
        records_.push_back(std::move(what));
    }
    /// The oldest first.
    std::vector<failover_record> all() const
    {
        const std::lock_guard guard{mutex_};
        return {records_.begin(), records_.end()};
    }
    failover_totals totals() const
    {
        const std::lock_guard guard{mutex_};
        return totals_;
    }

private:
    mutable std::mutex mutex_;
    std::deque<failover_record> records_;
    failover_totals totals_;
};

}  // namespace pgtorii::ha
