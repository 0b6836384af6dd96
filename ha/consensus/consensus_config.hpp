#pragma once

#include "core/base/clock.hpp"
#include "ha/consensus/member_list.hpp"

#include <chrono>
#include <cstdint>

namespace pgtorii::ha {

/// How long a member waits for what. Equal on all members.
struct consensus_times {
    clock::duration heartbeat = std::chrono::milliseconds(500);
    /// A member that has heard the leader votes for no other one so long. Also the least time until
    /// an election.
    clock::duration election = std::chrono::seconds(5);
    /// Clocks run at most so much faster or slower than time itself.
    double drift = 0.01;
    /// Kept for the time between a look at the clock and what is done by it.
    clock::duration margin = std::chrono::milliseconds(300);

    /// What one clock measures is to be used as a limit on another one: it must be so much less.
    clock::duration on_other_clock(clock::duration length) const
    {
        const auto count = static_cast<double>(length.count()) * (1 - drift) / (1 + drift);
        return clock::duration{static_cast<clock::rep>(count)};
    }
    /// A wait on one clock that is certain to outlast `length` on another one.
    clock::duration outlasting(clock::duration length) const
    {
        const auto count = static_cast<double>(length.count()) * (1 + drift) / (1 - drift);
        return clock::duration{static_cast<clock::rep>(count) + 1};
    }
    /// How long after a heartbeat was sent its leader may act on the promises that answered it.
    clock::duration lease() const { return on_other_clock(election) - margin; }
};

struct consensus_config {
    int self = 0;
    member_list members;  ///< With oneself.
    int priority = 1;     ///< wd_priority: the highest stands first.
    /// It votes, and never leads: it has no servers.
    bool is_witness = false;
    /// enable_consensus_with_half_votes: of an even number, half may elect and decide while the
    /// others are silent. Two halves may then do so at once.
    bool takes_half_votes = false;
    consensus_times times{};
    std::uint64_t seed = 0;  ///< Random: members with the same one would stand at the same time.
};

/// What the safety of the consensus rests on. Tests take one away, and must notice.
struct consensus_rules {
    bool writes_before_vote = true;    ///< A vote is on disk before it is sent.
    bool waits_after_start = true;     ///< The promises of before may still hold.
    bool leases_from_sending = true;   ///< Of the heartbeat, not from the receipt of its answer.
    bool asks_before_standing = true;  ///< Pre-vote.
    bool renews_state_first = true;    ///< A leader writes the newest state again in its term.
    bool grants_inside_lease = true;   ///< A gate may write no longer than its leader leads.
    bool inherits_grants = true;       ///< A successor counts the grants of its predecessor.
};

}  // namespace pgtorii::ha
