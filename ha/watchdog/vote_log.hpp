#pragma once

#include "core/base/clock.hpp"
#include "ha/consensus/agreed_state.hpp"
#include "ha/watchdog/watchdog_report.hpp"

#include <map>
#include <set>
#include <utility>
#include <vector>

namespace pgtorii::ha {

/// The watchdog's conclusion about a server that this node cannot reach.
enum class server_opinion : std::uint8_t {
    undecided,    ///< A leader is being elected.
    down,         ///< The leader or a majority has found it down.
    unconfirmed,  ///< Too few other nodes have reported it down.
    no_quorum,    ///< No node can decide.
};

server_opinion opinion_on(int node, const consensus& self, clock::time_point now);

/// Produces the log messages about votes on unreachable servers. They use Pgpool-II's wording,
/// because scripts search for it.
class vote_log {
public:
    /// `grace_period` is the time that the peers get to notice the same failure.
    explicit vote_log(clock::duration grace_period) : grace_period_(grace_period) {}

    /// Records whether this node cannot reach the server `node`.
    std::vector<log_text> on_own_vote(int node, bool is_unreachable, server_opinion opinion,
                                      clock::time_point now);
    /// Records on the leader whether the peer `peer_id` cannot reach the server `node`.
    std::vector<log_text> on_vote(int peer_id, int node, bool is_unreachable, bool is_down);

private:
    struct own_vote {
        clock::time_point since{};
        server_opinion logged = server_opinion::undecided;
    };

    clock::duration grace_period_;
    std::map<int, own_vote> own_;          // by node
    std::set<std::pair<int, int>> votes_;  // the (peer, server) pairs that were logged
};

}  // namespace pgtorii::ha
