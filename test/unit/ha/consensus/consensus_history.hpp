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

/// Nanoseconds since the world began, on no member's clock.
using instant = std::int64_t;
constexpr instant millisecond = 1'000'000;
constexpr instant second = 1000 * millisecond;

/// A promise of the design was broken.
struct broken : std::runtime_error {
    using std::runtime_error::runtime_error;
};

inline void demand(bool is_true, const char* promise)
{
    if (!is_true) throw broken{promise};
}

/// What all members together have done. It sees all of them at once, and throws `broken` when what
/// they do doesn't fit together. The promises are numbered:
/// - I1: at most one member leads in a term.
/// - I2: a leader's state comes from every state that a majority had.
/// - I3, I4: at most one member holds the lease, and with it the virtual address.
/// - I5: at most one epoch is written to.
/// - I7: no decision that was agreed is lost.
/// - I10: a vote, or that a state is on disk, is told only when it is so.
/// - I11: when all is well again, there are soon one leader and one state.
/// - I13: a gate writes to the primary only within a lease that its leader had.
/// - I14: a leader knows of every grant that is still valid, also of those of its predecessors.
class history {
public:
    /// `may_split`: half of the votes are enough, so that two halves may each go their way.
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
        demand(is_first || known->second == member, "I1: two members lead in one term");
    }

    /// A leader has made a new state out of the one with the mark `from`. Returns its mark.
    std::uint64_t decides(std::uint64_t from)
    {
        origins_.push_back(from);
        return origins_.size() - 1;
    }

    /// A member acts on the state with this mark.
    void agrees(state_id id, std::uint64_t mark)
    {
        if (may_split_) return;
        const auto [known, is_first] = agreed_.try_emplace(id, mark);
        demand(known->second == mark, "I2: one number stands for two states that were agreed");
        if (!is_first) return;
        // Marks grow from origin to descendant: one of the two must come from the other one.
        const auto older = std::min(mark, newest_);
        auto newer = std::max(mark, newest_);
        while (newer > older) newer = origins_[newer];
        demand(newer == older, "I2, I7: a decision that was agreed is lost");
        newest_ = std::max(newest_, mark);
    }

    /// A proposal was answered: it is part of all that follows.
    void keeps(std::uint64_t mark) const
    {
        auto newest = newest_;
        while (newest > mark) newest = origins_[newest];
        demand(may_split_ || newest == mark, "I7: a proposal was called done, and is lost");
    }

    /// `member` believes until then that it alone leads: also when its process stands or is gone,
    /// since the kernel keeps its address so long.
    void holds_lease(int member, std::uint64_t term, instant until, instant now)
    {
        if (may_split_) return;
        leases_[static_cast<std::size_t>(member)] = until;
        if (until <= now) return;
        auto& longest = longest_leases_[term];
        longest = std::max(longest, until);
        int holders = 0;
        for (const auto each : leases_) holders += each > now ? 1 : 0;
        demand(holders == 1, "I3, I4: two members hold a lease at once");
    }

    void holds_grant(int member, std::uint64_t term, std::uint64_t epoch, instant until,
                     instant now)
    {
        auto& own = grants_[static_cast<std::size_t>(member)];
        if (own.until == until && own.epoch == epoch) return;
        own = {until, epoch};
        if (until <= now) return;
        demand(until <= longest_leases_[term] + rounding,
               "I13: a grant outlives its leader's lease");
        for (const auto& each : grants_) {
            demand(each.until <= now || each.epoch == epoch,
                   "I5, I13: gates may write to the primaries of two epochs at once");
        }
    }

    /// `leader` can decide, and believes that no other member has a grant after `end`.
    void counts_grants(int leader, instant end, instant now) const
    {
        for (std::size_t id = 0; id < grants_.size(); ++id) {
            demand(static_cast<int>(id) == leader ||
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
    std::vector<std::uint64_t> origins_{0};            // by mark
    std::map<state_id, std::uint64_t> agreed_;
    std::uint64_t newest_ = 0;  // mark of the last decision that was agreed
    std::vector<instant> leases_;
    std::vector<grant> grants_;
    bool may_split_;
};

}  // namespace pgtorii::ha::simulation
