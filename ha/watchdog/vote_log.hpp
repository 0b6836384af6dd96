#pragma once

#include "core/base/clock.hpp"
#include "ha/consensus/agreed_state.hpp"
#include "ha/watchdog/watchdog_report.hpp"

#include <map>
#include <set>
#include <utility>
#include <vector>

namespace pgtorii::ha {

/// What the log tells of servers that some members can't reach, in Pgpool-II's words: scripts read
/// them.
class vote_log {
public:
    /// `patience`: so long it may take until the others have noticed.
    explicit vote_log(clock::duration patience) : patience_(patience) {}

    /// `missed`: by this member. `is_down`: by so many that it is down for all.
    std::vector<log_text> on_own(int node, bool missed, bool is_down, clock::time_point now);
    /// To the leader, `member` says whether it misses the server.
    std::vector<log_text> on_vote(int member, int node, bool missed, bool is_down);

private:
    struct own_vote {
        clock::time_point since{};
        bool is_in_quarantine = false;
    };

    clock::duration patience_;
    std::map<int, own_vote> own_;          // by node
    std::set<std::pair<int, int>> votes_;  // members and nodes that were told of
};

}  // namespace pgtorii::ha
