#pragma once

#include "core/base/counters.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::ha {

/// The history of one event, such as a failover, a switchover, or the loss of a standby.
struct failover_record {
    struct phase {
        std::string name;
        std::chrono::milliseconds length{};
        friend bool operator==(const phase&, const phase&) = default;
    };
    static constexpr std::string_view in_progress = "in progress";
    static constexpr std::string_view blocked = "blocked";
    /// The phase from the last response of a failed server until `started`.
    static constexpr std::string_view detecting = "detecting";

    std::uint64_t epoch = 0;  ///< Zero if no new primary was chosen.
    std::string kind{};       ///< "failover", "switchover" and others: see docs/failover.md.
    int node = -1;            ///< The old primary, or the server that was lost.
    int new_primary = -1;
    std::chrono::system_clock::time_point started{};
    std::vector<phase> phases{};
    std::string outcome{};  ///< in_progress or blocked while it lasts; then "done", or why not.
    std::string cause{};    ///< What started it.
    std::string detail{};   ///< What it waits for, or what was lost.
    std::string hint{};     ///< What an administrator can do.
    std::uint64_t lost_bytes = 0;  ///< WAL that the new primary is known to lack.
    bool was_forced = false;       ///< An administrator accepted a possible loss.
    std::uint64_t number = 0;      ///< The sequence number of the event in the cluster.

    bool is_open() const { return outcome == in_progress || outcome == blocked; }
    bool is_open_pause() const { return kind == "pause" && is_open(); }
    friend bool operator==(const failover_record&, const failover_record&) = default;
};

/// All values of failover_record::kind.
inline constexpr std::string_view failover_kinds[] = {
    "failover",         "switchover",    "primary lost", "standby lost", "standby detached",
    "standby diverged", "false primary", "new timeline", "no primary",   "no quorum",
    "commits wait",     "script",        "follow",       "undo",         "pause",
    "asynchronous",     "writes fail",   "slot"};

/// Whether automatic failover is paused: an event stays open for as long as that lasts.
inline bool is_failover_paused(const std::vector<failover_record>& events)
{
    return std::ranges::any_of(events, &failover_record::is_open_pause);
}

/// Cumulative statistics of the events since this process started.
struct failover_totals {
    /// The number of events, by kind and success.
    std::map<std::pair<std::string, bool>, std::uint64_t> counts;
    std::map<std::string, duration_counts> steps;
    std::uint64_t lost_bytes = 0;
    int synchronous_count = 0;  ///< How many standbys each commit is now known to reach.
};

/// Holds the recent events for SHOW. Thread-safe.
class shared_failover_history {
public:
    static constexpr std::size_t count_max = 100;

    /// Takes the events of the cluster record, which keeps fewer than this history. Events that had
    /// ended at the first call do not count for totals().
    void update(const std::vector<failover_record>& events)
    {
        const std::lock_guard guard{mutex_};
        std::erase_if(records_, [](const failover_record& each) { return each.is_open(); });
        for (const auto& event : events) {
            const bool is_known = std::ranges::any_of(records_, [&](const failover_record& each) {
                return each.number == event.number && each.started == event.started;
            });
            if (is_known) continue;
            records_.push_back(event);
            if (event.is_open() || !was_updated_) continue;
            totals_.lost_bytes += event.lost_bytes;
            ++totals_.counts[{event.kind, event.outcome == "done"}];
            for (const auto& phase : event.phases) totals_.steps[phase.name].add(phase.length);
        }
        was_updated_ = true;
        std::ranges::sort(records_, {},
                          [](const auto& each) { return std::pair{each.started, each.number}; });
        while (records_.size() > count_max) records_.pop_front();
    }
    /// Returns the events, oldest first.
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
    void set_synchronous_count(int count)
    {
        const std::lock_guard guard{mutex_};
        totals_.synchronous_count = count;
    }

private:
    mutable std::mutex mutex_;
    std::deque<failover_record> records_;
    failover_totals totals_;
    bool was_updated_ = false;
};

}  // namespace pgtorii::ha
