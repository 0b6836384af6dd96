#pragma once

#include "core/base/clock.hpp"
#include "ha/consensus/agreed_state.hpp"
#include "ha/watchdog/watchdog_report.hpp"

#include <map>
#include <set>
#include <utility>
#include <vector>

namespace pgtorii::ha {

/// What the watchdog makes of a server that this node can't reach.
enum class server_opinion : std::uint8_t {
    undecided,    ///< A leader is being elected.
    down,         ///< The leader or a majority has found it down.
    unconfirmed,  ///< Too few other nodes have reported it down.
    no_quorum,    ///< No node can decide.
};

server_opinion opinion_on(int node, const consensus& self, clock::time_point now);

/// What the log tells of servers that some members can't reach, in Pgpool-II's words: scripts read
/// them.
class vote_log {
public:
    /// `patience`: so long it may take until the others have noticed.
    explicit vote_log(clock::duration patience) : patience_(patience) {}

    /// `missed`: by this member.
    std::vector<log_text> on_own(int node, bool missed, server_opinion opinion,
                                 clock::time_point now);
    /// To the leader, `member` says whether it misses the server.
    std::vector<log_text> on_vote(int member, int node, bool missed, bool is_down);

private:
    struct own_vote {
        clock::time_point since{};
        server_opinion logged = server_opinion::undecided;
    };

    clock::duration patience_;
    std::map<int, own_vote> own_;          // by node
    std::set<std::pair<int, int>> votes_;  // members and nodes that were told of
};

}  // namespace pgtorii::ha
