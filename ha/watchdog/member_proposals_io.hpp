#pragma once

#include "core/runtime/executor.hpp"
#include "ha/consensus/consensus.hpp"
#include "ha/view/refusal.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

namespace pgtorii::ha {

/// What administrators want of the servers, whichever member they ask: this member asks the leader,
/// and as the leader it answers. Control thread only.
class member_proposals {
public:
    /// `obey` runs after each call to `members`, which must outlive this object.
    member_proposals(runtime::executor home, consensus& members, std::function<void()> obey);

    using decider = std::function<runtime::awaitable<outcome>(proposal wanted)>;
    /// Before the first answer().
    void serve(decider decide) { decide_ = std::move(decide); }

    /// Returns when it is done everywhere but at members that are away, or why not.
    runtime::awaitable<outcome> propose(proposal wanted, clock::duration limit);
    /// For the event `answered`.
    void end(const consensus_event& answered);
    /// For the event `asked`. Being asked again after a change of leader does no harm.
    runtime::awaitable<void> answer(consensus_event asked);

private:
    runtime::executor home_;
    consensus& members_;
    std::function<void()> obey_;
    decider decide_;
    /// By the number of the proposal; gone with the task that waits.
    std::map<std::uint64_t, std::weak_ptr<std::optional<std::string>>> waiting_;
};

}  // namespace pgtorii::ha
