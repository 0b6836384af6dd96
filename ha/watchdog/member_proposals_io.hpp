#pragma once

#include "core/runtime/executor.hpp"
#include "ha/consensus/consensus.hpp"
#include "ha/view/evidence.hpp"
#include "ha/view/refusal.hpp"
#include "ha/watchdog/leader_decisions_io.hpp"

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
    /// `obey` runs after each call to `members`. Both references must outlive this object.
    member_proposals(runtime::executor home, consensus& members, leader_decisions& leader,
                     std::function<void()> obey);

    using promoter = std::function<runtime::awaitable<outcome>(int node, bool is_patient)>;
    /// Before the first answer(). `look` tells what this member sees of the servers.
    void serve(std::function<cluster_evidence()> look, promoter promote);

    /// Returns when it is done everywhere but at members that are away, or why not.
    runtime::awaitable<outcome> propose(proposal wanted, clock::duration limit);
    /// For the event `answered`.
    void end(const consensus_event& answered);
    /// For the event `asked`. Being asked again after a change of leader does no harm.
    runtime::awaitable<void> answer(consensus_event asked);

private:
    void reply(const consensus_event& asked, const std::string& refused);
    runtime::awaitable<std::string> set_standing(int node, bool is_detached, int said_by);

    runtime::executor home_;
    consensus& members_;
    leader_decisions& leader_;
    std::function<void()> obey_;
    std::function<cluster_evidence()> look_;
    promoter promote_;
    /// By the number of the proposal; gone with the task that waits.
    std::map<std::uint64_t, std::weak_ptr<std::optional<std::string>>> waiting_;
};

}  // namespace pgtorii::ha
