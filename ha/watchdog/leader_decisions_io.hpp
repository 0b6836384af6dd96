#pragma once

#include "core/runtime/control/executor.hpp"
#include "ha/consensus/consensus.hpp"
#include "ha/record/cluster_record.hpp"

#include <cstdint>
#include <functional>

namespace pgtorii::ha {

/// Replicates the leader's decisions, and waits until they are in effect. Control thread only.
class leader_decisions {
public:
    /// `flush` processes the output of the consensus after each call to it. The consensus must
    /// outlive this object.
    leader_decisions(runtime::executor home, consensus& machine, std::function<void()> flush);

    /// Returns the term in which this node leads, or 0 if it is not the leader.
    std::uint64_t leading_term() const;
    bool can_decide() const;

    /// Returns when a majority has `next` on disk. If its plan forbids writes, or its epoch is new,
    /// no node's clients write to the old primary by then. Returns false if this node no longer
    /// leads in next.term; the record may have been stored all the same.
    runtime::awaitable<bool> agree(cluster_record next);

private:
    runtime::awaitable<bool> decide(agreed_state next, std::uint64_t term);
    runtime::awaitable<bool> pause(clock::duration length, std::uint64_t term);

    runtime::executor home_;
    consensus& consensus_;
    std::function<void()> flush_;
};

}  // namespace pgtorii::ha
