#pragma once

#include "core/base/clock.hpp"
#include "ha/consensus/watchdog_node_list.hpp"

#include <chrono>
#include <cstdint>

namespace pgtorii::ha {

/// The timing of the consensus. It must be the same on all nodes.
struct consensus_times {
    clock::duration heartbeat = std::chrono::milliseconds(500);
    /// After a heartbeat, a node votes for no other leader for this long. This is also the minimum
    /// election timeout.
    clock::duration election = std::chrono::seconds(5);
    /// The maximum relative error in the rate of any node's clock.
    double drift = 0.01;
    /// Allows for the delay between reading the clock and acting on the result.
    clock::duration margin = std::chrono::milliseconds(300);

    /// Shortens `length` so that, measured on another node's clock, it cannot outlast the original.
    clock::duration on_other_clock(clock::duration length) const
    {
        const auto count = static_cast<double>(length.count()) * (1 - drift) / (1 + drift);
        return clock::duration{static_cast<clock::rep>(count)};
    }
    /// Returns a wait that is certain to outlast `length` on another node's clock.
    clock::duration outlasting(clock::duration length) const
    {
        const auto count = static_cast<double>(length.count()) * (1 + drift) / (1 - drift);
        return clock::duration{static_cast<clock::rep>(count) + 1};
    }
    /// Returns the length of the lease, counted from the sending of an acknowledged heartbeat.
    clock::duration lease() const { return on_other_clock(election) - margin; }
};

struct consensus_config {
    int self = 0;
    watchdog_node_list members;  ///< Includes this node.
    int priority = 1;            ///< wd_priority: the node with the highest is the first candidate.
    /// A witness votes but never leads, and has no backend servers.
    bool is_witness = false;
    /// enable_consensus_with_half_votes: exactly half of the nodes are a quorum while the others
    /// are unreachable. This permits a split brain.
    bool allows_half_votes = false;
    consensus_times times{};
    std::uint64_t seed = 0;  ///< Randomizes election timeouts; it must differ between nodes.
};

/// The safety rules of the consensus. Tests disable each in turn, and must detect a violation.
struct consensus_rules {
    bool writes_before_vote = true;   ///< A vote is on disk before it is sent.
    bool waits_after_start = true;    ///< No vote while a promise from before a restart may hold.
    bool leases_from_sending = true;  ///< A lease starts when a heartbeat is sent, not answered.
    bool uses_pre_vote = true;        ///< A node raises its term only after a pre-vote.
    bool renews_state_first = true;   ///< A leader writes the newest state again in its term.
    bool grants_inside_lease = true;  ///< A write grant expires before the leader's lease.
    bool inherits_grants = true;      ///< A successor counts the grants of its predecessor.
};

}  // namespace pgtorii::ha
