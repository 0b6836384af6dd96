#pragma once

#include "core/base/clock.hpp"
#include "ha/consensus/consensus.hpp"

#include <cstdint>
#include <string_view>

namespace pgtorii::ha {

/// Pgpool-II's states of a watchdog node, with its codes: pcp_watchdog_info and scripts know them.
enum class watchdog_state : std::uint8_t {
    dead = 0,
    loading = 1,
    joining = 2,
    initializing = 3,
    leader = 4,
    participating = 5,
    standing = 6,
    standby = 7,
    lost = 8,
    network_trouble = 9,
    shutdown = 10,
    add_message_sent = 11,
    isolated = 12,
};
std::string_view name_of(watchdog_state state);

/// Pgpool-II's quorum states, with its codes.
enum class watchdog_quorum : std::int8_t { no_leader = -2, absent = -1, on_edge = 0, exists = 1 };
std::string_view name_of(watchdog_quorum quorum);

watchdog_state own_state(const consensus& self, clock::time_point now);
watchdog_state state_of(const peer_status& peer, const consensus& self, clock::time_point now);
watchdog_quorum quorum_of(const consensus& self, clock::time_point now);

/// Whether another node is running and its vote would count, as far as this node knows.
bool can_vote(const peer_status& peer, const consensus& self, clock::time_point now);

/// Whether there is no leader, and too few nodes can vote to elect one.
bool lacks_voters(const consensus& self, clock::time_point now);

}  // namespace pgtorii::ha
