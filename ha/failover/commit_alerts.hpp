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

/// Returns the remedy for commits that wait for synchronous standbys. `is_list_managed` is true if
/// pgtorii maintains synchronous_standby_names.
std::string commit_wait_hint(int primary_id, bool is_list_managed, config::sync_mode mode);

}  // namespace pgtorii::ha
