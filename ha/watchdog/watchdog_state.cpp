#include "ha/watchdog/watchdog_state.hpp"

#include <algorithm>

namespace pgtorii::ha {

std::string_view name_of(watchdog_state state)
{
    switch (state) {
    case watchdog_state::dead: return "DEAD";
    case watchdog_state::loading: return "LOADING";
    case watchdog_state::joining: return "JOINING";
    case watchdog_state::initializing: return "INITIALIZING";
    case watchdog_state::leader: return "LEADER";
    case watchdog_state::participating: return "PARTICIPATING IN ELECTION";
    case watchdog_state::standing: return "STANDING FOR LEADER";
    case watchdog_state::standby: return "STANDBY";
    case watchdog_state::lost: return "LOST";
    case watchdog_state::network_trouble: return "IN NETWORK TROUBLE";
    case watchdog_state::shutdown: return "SHUTDOWN";
    case watchdog_state::add_message_sent: return "ADD MESSAGE SENT";
    case watchdog_state::isolated: return "NETWORK ISOLATION";
    }
    return "UNKNOWN";
}

std::string_view name_of(watchdog_quorum quorum)
{
    switch (quorum) {
    case watchdog_quorum::no_leader: return "NO LEADER NODE";
    case watchdog_quorum::absent: return "QUORUM ABSENT";
    case watchdog_quorum::on_edge: return "QUORUM IS ON THE EDGE";
    case watchdog_quorum::exists: return "QUORUM EXIST";
    }
    return "UNKNOWN";
}

watchdog_state own_state(const consensus& self, clock::time_point now)
{
    using role = consensus::role;
    if (self.can_decide(now)) return watchdog_state::leader;
    if (!self.ineligible_reason().empty()) return watchdog_state::network_trouble;
    if (self.current_role() == role::follower && self.leader() >= 0) return watchdog_state::standby;
    if (!self.is_state_trusted()) return watchdog_state::joining;
    if (!self.no_vote_reason(now).empty()) return watchdog_state::initializing;
    const bool has_voted = self.memory().vote >= 0 && self.memory().vote != self.self();
    if (self.current_role() == role::follower)
        return has_voted ? watchdog_state::participating : watchdog_state::isolated;
    return watchdog_state::standing;
}

watchdog_state state_of(const peer_status& peer, const consensus& self, clock::time_point now)
{
    if (peer.last_contact == clock::time_point{}) return watchdog_state::dead;
    if (peer.has_left) return watchdog_state::shutdown;
    if (!self.is_alive(peer, now)) return watchdog_state::lost;
    if (!peer.has_same_node_list) return watchdog_state::add_message_sent;
    if (peer.id == self.leader()) return watchdog_state::leader;
    return self.leader() >= 0 ? watchdog_state::standby : watchdog_state::participating;
}

watchdog_quorum quorum_of(const consensus& self, clock::time_point now)
{
    const auto all = self.memory().members.size();
    const auto peers = self.peers();
    const auto alive = 1 + std::count_if(peers.begin(), peers.end(), [&](const peer_status& each) {
                           return self.is_alive(each, now);
                       });
    if (static_cast<std::size_t>(alive) < self.votes_needed()) return watchdog_quorum::absent;
    if (self.leader() < 0) return watchdog_quorum::no_leader;
    return self.votes_needed() > all / 2 ? watchdog_quorum::exists : watchdog_quorum::on_edge;
}

bool can_vote(const peer_status& peer, const consensus& self, clock::time_point now)
{
    return self.is_alive(peer, now) && peer.has_same_node_list &&
           peer.memory == file_condition::intact && (!peer.status || peer.status->can_vote);
}

bool lacks_voters(const consensus& self, clock::time_point now)
{
    if (self.leader() >= 0) return false;
    const auto others = std::ranges::count_if(
        self.peers(), [&](const peer_status& each) { return can_vote(each, self, now); });
    return static_cast<std::size_t>(others) + (self.is_state_trusted() ? 1 : 0) <
           self.votes_needed();
}

}  // namespace pgtorii::ha
