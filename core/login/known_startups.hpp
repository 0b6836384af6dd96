#pragma once

#include "core/base/clock.hpp"
#include "protocol/startup.hpp"

#include <chrono>
#include <cstddef>
#include <mutex>
#include <optional>
#include <string>
#include <unordered_map>

namespace pgtorii::core {

/// Remembers which sets of movable startup parameters a server has accepted, and how it has
/// reported them. The next client with such a set can log in at the common pool. Any thread.
class known_startups {
public:
    /// Returns the reported values, or nullopt if they are older than `since`, or if new sessions
    /// are to stay in their own pool.
    std::optional<protocol::startup_parameters>
    find(const std::string& key, clock::time_point since, clock::time_point now) const
    {
        const std::lock_guard guard{mutex_};
        const auto found = entries_.find(key);
        if (found == entries_.end() || found->second.told_at < since ||
            now < found->second.own_until)
            return std::nullopt;
        return found->second.reported;
    }
    /// Returns false if new sessions are to stay in their own pool.
    bool note_accepted(const std::string& key, const protocol::startup_parameters& reported,
                       clock::time_point told_at, clock::time_point now)
    {
        const std::lock_guard guard{mutex_};
        auto& known = entry_for(key);
        known.reported = reported;
        known.told_at = told_at;
        return now >= known.own_until;
    }
    /// Records that a session has had to leave the common pool. Its application's other sessions
    /// probably would too, and until then would only take connections away from it.
    void note_departure(const std::string& key, clock::time_point now)
    {
        const std::lock_guard guard{mutex_};
        entry_for(key).own_until = now + std::chrono::minutes{1};
    }

private:
    struct entry {
        protocol::startup_parameters reported;
        clock::time_point told_at = clock::time_point::min();
        clock::time_point own_until = clock::time_point::min();
    };
    entry& entry_for(const std::string& key)
    {
        constexpr std::size_t entry_count_max = 10'000;
        if (entries_.size() >= entry_count_max && !entries_.contains(key)) entries_.clear();
        return entries_[key];
    }

    mutable std::mutex mutex_;
    std::unordered_map<std::string, entry> entries_;
};

}  // namespace pgtorii::core
