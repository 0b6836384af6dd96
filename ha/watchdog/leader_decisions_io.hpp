#pragma once

#include "core/runtime/executor.hpp"
#include "ha/consensus/consensus.hpp"
#include "ha/view/failover_memory.hpp"

#include <cstdint>
#include <functional>

namespace pgtorii::ha {

/// What the leader of a watchdog decides, and when all members go by it. Control thread only.
class leader_decisions {
public:
    /// `obey` runs after each call to `members`, which must outlive this object.
    leader_decisions(runtime::executor home, consensus& members, std::function<void()> obey);

    /// In which this member leads; 0: it doesn't.
    std::uint64_t leading_term() const;
    bool can_decide() const;

    /// Returns when a majority has `next` on disk. False: this member doesn't lead in this term any
    /// more, and it isn't known whether that was decided.
    runtime::awaitable<bool> decide(agreed_state next, std::uint64_t term);
    /// The same for what a failover remembers. `is_closed`: no member's clients may write to the
    /// primary. When it returns they don't, nor if the epoch is another one than before.
    runtime::awaitable<bool> agree(failover_memory next, bool is_closed);
    /// From now on clients begin no transaction at the primary, whichever member they are with;
    /// until the next agree(). Returns when they have had a moment to end open ones.
    runtime::awaitable<bool> announce_leaving();

private:
    runtime::awaitable<bool> pause(clock::duration length, std::uint64_t term);

    runtime::executor home_;
    consensus& members_;
    std::function<void()> obey_;
};

}  // namespace pgtorii::ha
