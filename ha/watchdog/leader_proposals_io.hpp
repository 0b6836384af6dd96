#pragma once

#include "core/runtime/control/executor.hpp"
#include "ha/consensus/consensus.hpp"
#include "ha/view/refusal.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

namespace pgtorii::ha {

/// Forwards administrators' requests about servers to the leader, and answers such requests when
/// this node is the leader. Control thread only.
class leader_proposals {
public:
    /// `flush` processes the output of the consensus after each call to it. The consensus must
    /// outlive this object.
    leader_proposals(runtime::executor home, consensus& machine, std::function<void()> flush);

    using decider = std::function<runtime::awaitable<outcome>(proposal wanted)>;
    /// Sets the handler of proposals. Call it before the first answer().
    void serve(decider decide) { decide_ = std::move(decide); }

    /// Waits until the leader has carried out the proposal, or returns the error.
    runtime::awaitable<outcome> propose(proposal wanted, clock::duration limit);
    /// Passes the leader's answer, or a timeout, to the task that waits in propose().
    void end(const consensus_event& event);
    /// Executes a proposal on the leader, and sends the result to its sender. A duplicate after a
    /// change of leader is harmless.
    runtime::awaitable<void> answer(consensus_event event);

private:
    runtime::executor home_;
    consensus& consensus_;
    std::function<void()> flush_;
    decider decide_;
    /// The pending results by proposal number. The waiting task owns each of them.
    std::map<std::uint64_t, std::weak_ptr<std::optional<std::string>>> waiting_;
};

}  // namespace pgtorii::ha
