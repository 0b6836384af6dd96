#include "ha/watchdog/vote_log.hpp"

#include <fmt/format.h>

#include <unistd.h>

namespace pgtorii::ha {

using config::message_level;

server_opinion opinion_on(int node, const consensus& self, clock::time_point now)
{
    using enum server_opinion;
    if (self.leader() < 0) return lacks_voters(self, now) ? no_quorum : undecided;
    const auto id = static_cast<std::size_t>(node);
    if (self.unreachable_servers()[id]) return down;
    // The leader's set of unreachable servers never includes the primary, so count the peers'
    // reports.
    std::size_t checker_count = 1;
    std::size_t down_vote_count = 1;
    for (const auto& each : self.peers()) {
        if (each.is_witness || !self.is_alive(each, now)) continue;
        ++checker_count;
        if (each.status && each.status->unreachable[id]) ++down_vote_count;
    }
    return down_vote_count > checker_count / 2 ? down : unconfirmed;
}

std::vector<log_text> vote_log::on_own_vote(int node, bool is_unreachable, server_opinion opinion,
                                            clock::time_point now)
{
    const auto found = own_.find(node);
    if (!is_unreachable) {
        if (found != own_.end()) own_.erase(found);
        return {};
    }
    if (found == own_.end()) {
        own_[node] = {.since = now};
        return {{message_level::log,
                 fmt::format("degenerate backend request for node_id: {} from pid [{}], will be "
                             "handled by watchdog, which is building consensus for request",
                             node, ::getpid()),
                 "A failover needs the votes of other watchdog nodes."}};
    }
    auto& own = found->second;
    using enum server_opinion;
    if (opinion == down || opinion == undecided || now < own.since + grace_period_) return {};
    if (std::exchange(own.logged, opinion) == opinion) return {};
    if (opinion == no_quorum) {
        return {{message_level::warning,
                 "failover requires the quorum to hold, which is not present at the moment",
                 fmt::format("Node {} is unreachable. There is no failover until a majority of the "
                             "watchdog nodes can vote.",
                             node)}};
    }
    return {{message_level::log,
             fmt::format("degenerate backend request for 1 node(s) from pid [{}], is changed to "
                         "quarantine node request by watchdog",
                         ::getpid()),
             fmt::format("Too few other watchdog nodes have reported node {} as down.", node)}};
}

std::vector<log_text> vote_log::on_vote(int peer_id, int node, bool is_unreachable, bool is_down)
{
    if (!is_unreachable) {
        votes_.erase({peer_id, node});
        return {};
    }
    if (!votes_.emplace(peer_id, node).second || is_down) return {};
    return {{message_level::log, "failover requires the majority vote, waiting for consensus",
             fmt::format("failover request noted: watchdog node {} cannot reach backend node {}",
                         peer_id, node)}};
}

}  // namespace pgtorii::ha
