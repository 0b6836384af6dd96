#pragma once

#include "ha/failover/machine_part.hpp"

namespace pgtorii::ha {

/// Reports a primary whose commits fail, wait, or would block a failover.
class commit_alerts : machine_part {
public:
    struct part_state {
        std::optional<clock::time_point> commits_wait_since{};
        /// Since when there are enough external synchronous standbys to block a failover.
        std::optional<clock::time_point> externals_since{};
        bool has_warned_of_externals = false;
    };

    commit_alerts(const machine_part& step, part_state& saved) : machine_part(step), state_(saved)
    {
    }

    void update();

private:
    void watch_commits();
    void watch_writes();
    void warn_of_external_standbys();

    part_state& state_;
};

}  // namespace pgtorii::ha
