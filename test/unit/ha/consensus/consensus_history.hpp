#pragma once

#include "ha/consensus/agreed_state.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <stdexcept>
#include <string>
#include <vector>

namespace pgtorii::ha::simulation {

/// Nanoseconds since the start of the simulation, independent of the nodes' clocks.
using instant = std::int64_t;
constexpr instant millisecond = 1'000'000;
constexpr instant second = 1000 * millisecond;

/// Thrown when an invariant is violated.
struct invariant_violation : std::runtime_error {
    using std::runtime_error::runtime_error;
};

inline void require_invariant(bool is_true, const char* invariant)
{
    if (!is_true) throw invariant_violation{invariant};
}

/// Records the actions of all watchdog nodes, and throws `invariant_violation` if they break one of
/// these invariants:
/// - I1: at most one node leads in a term.
/// - I2: a leader's state descends from every state that a majority had.
/// - I3, I4: at most one node holds the lease, and with it the virtual IP.
/// - I5: at most one epoch is written to.
/// - I7: no decision that was agreed is lost.
/// - I10: a vote is sent, and a state is acknowledged, only after it is on disk.
/// - I11: after all faults have ended, there are soon one leader and one state.
/// - I13: a node writes to the primary only within a lease that its leader had.
/// - I14: a leader knows of every grant that is still valid, also of those of its predecessors.
class history {
public:
    /// With `may_split`, half of the votes are a quorum, so split brain is permitted.
    history(std::size_t members, bool may_split)
        : leases_(members),
          grants_(members),
          may_split_(may_split)
    {
    }

    void leads(int member, std::uint64_t term)
    {
        if (may_split_) return;
        const auto [known, is_first] = leaders_.try_emplace(term, member);
        require_invariant(is_first || known->second == member, "I1: two members lead in one term");
    }

    /// Records that a leader has derived a new state from the state `from`. Returns the new state's
    /// mark, which is a serial number.
    std::uint64_t record_decision(std::uint64_t from)
    {
        origins_.push_back(from);
        return origins_.size() - 1;
    }

    /// Records that a node acts on the state with the serial number `mark`.
    void record_agreement(state_id id, std::uint64_t mark)
    {
        if (may_split_) return;
        const auto [known, is_first] = agreed_.try_emplace(id, mark);
        require_invariant(known->second == mark,
                          "I2: one number stands for two states that were agreed");
        if (!is_first) return;
        // A descendant has a higher mark than its origin. The newer state must descend from the
        // older.
        const auto older = std::min(mark, newest_);
        auto newer = std::max(mark, newest_);
        while (newer > older) newer = origins_[newer];
        require_invariant(newer == older, "I2, I7: a decision that was agreed is lost");
        newest_ = std::max(newest_, mark);
    }

    /// Checks that the newest agreed state still contains an acknowledged proposal.
    void check_retained(std::uint64_t mark) const
    {
        auto newest = newest_;
        while (newest > mark) newest = origins_[newest];
        require_invariant(may_split_ || newest == mark,
                          "I7: a proposal was called done, and is lost");
    }

    /// Records a leader lease. It counts even if the process is suspended or has crashed, because
    /// the kernel keeps the virtual IP until the lease ends.
    void holds_lease(int member, std::uint64_t term, instant until, instant now)
    {
        if (may_split_) return;
        leases_[static_cast<std::size_t>(member)] = until;
        if (until <= now) return;
        auto& longest = longest_leases_[term];
        longest = std::max(longest, until);
        int holders = 0;
        for (const auto each : leases_) holders += each > now ? 1 : 0;
        require_invariant(holders == 1, "I3, I4: two members hold a lease at once");
    }

    void holds_grant(int member, std::uint64_t term, std::uint64_t epoch, instant until,
                     instant now)
    {
        auto& own = grants_[static_cast<std::size_t>(member)];
        if (own.until == until && own.epoch == epoch) return;
        own = {until, epoch};
        if (until <= now) return;
        require_invariant(until <= longest_leases_[term] + rounding,
                          "I13: a grant outlives its leader's lease");
        for (const auto& each : grants_) {
            require_invariant(each.until <= now || each.epoch == epoch,
                              "I5, I13: gates may write to the primaries of two epochs at once");
        }
    }

    /// Checks the leader's belief that no other node has a write grant after `end`.
    void check_grants_known(int leader, instant end, instant now) const
    {
        for (std::size_t id = 0; id < grants_.size(); ++id) {
            require_invariant(static_cast<int>(id) == leader ||
                                  grants_[id].until <= std::max(end, now) + rounding,
                              "I14: a leader does not know of a grant");
        }
    }

private:
    static constexpr instant rounding = 1000;
    struct grant {
        instant until = 0;
        std::uint64_t epoch = 0;
    };

    std::map<std::uint64_t, int> leaders_;             // by term
    std::map<std::uint64_t, instant> longest_leases_;  // by term
    std::vector<std::uint64_t> origins_{0};            // by mark: the parent state's mark
    std::map<state_id, std::uint64_t> agreed_;
    std::uint64_t newest_ = 0;  // mark of the last decision that was agreed
    std::vector<instant> leases_;
    std::vector<grant> grants_;
    bool may_split_;
};

}  // namespace pgtorii::ha::simulation
