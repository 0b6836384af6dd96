// Decides whether a node may vote after its state file was lost or the list of nodes has changed.

#include "ha/consensus/consensus.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::ha {

/// Adopts the configured list of nodes. Removed nodes are remembered, because they could still
/// elect a leader under the old list.
void consensus::adopt_member_list()
{
    const auto before = std::exchange(persistent_.members, config_.members);
    if (before.empty() || before == config_.members) return;
    auto& former = persistent_.former;
    for (const auto& each : before) {
        const auto has_id = [&each](const member& other) { return other.id == each.id; };
        if (std::none_of(former.begin(), former.end(), has_id)) former.push_back(each);
    }
    std::erase_if(former, [this](const member& each) {
        return each.id == config_.self || find(each.id) != nullptr;
    });
    std::sort(former.begin(), former.end(),
              [](const member& one, const member& other) { return one.id < other.id; });
    const auto majority = before.size() / 2 + 1;
    persistent_.former_majority =
        persistent_.is_settled ? majority : std::min(majority, persistent_.former_majority);
    persistent_.is_settled = false;
    mark_dirty();
}

/// Asks all peers for their term and state. This also shows which of them are alive.
void consensus::query_peers()
{
    next_query_at_ =
        now_ + (is_state_trusted() ? config_.times.election : 2 * config_.times.heartbeat);
    try_resume_voting();
    sent_status_.reset();
    for (auto& each : peers_) {
        if (now_ >= each.info.status_at + 2 * config_.times.election) each.info.status.reset();
        send(each.info.id, election_request{.what = election_request::kind::state_query,
                                            .asked_at = now_,
                                            .newest = persistent_.state.id});
    }
}

/// Returns why this node does not yet know enough to vote safely, or an empty string.
std::string consensus::why_voting_is_unsafe() const
{
    if (persistent_.former.size() >= std::max<std::size_t>(persistent_.former_majority, 1)) {
        return "removed watchdog nodes could still elect a leader; once they are permanently "
               "stopped, stop all remaining nodes, delete their pgtorii_ha, and start them";
    }
    const auto count = [this](auto predicate) {
        return static_cast<std::size_t>(std::count_if(peers_.begin(), peers_.end(), predicate));
    };
    const auto all = config_.members.size();
    const auto reply_count = count([](const peer& each) { return each.has_sent_state; });
    const auto founders =
        count([](const peer& each) { return each.has_sent_state && each.is_founder; });
    // At the first start of a cluster a majority is enough, and the other nodes may join later.
    const bool is_founding = persistent_.memory == file_condition::fresh &&
                             founders == reply_count && reply_count + 1 > all / 2 &&
                             now_ >= started_ + 2 * config_.times.election;
    if (reply_count < peers_.size() && !is_founding) {
        std::string missing;
        for (const auto& each : peers_) {
            if (!each.has_sent_state) missing += fmt::format(" {}", each.info.id);
        }
        return "it is waiting for the state of these watchdog nodes:" + missing;
    }
    // Every majority includes at least one of any `all - all / 2` nodes, so that many intact state
    // files contain every decision.
    const auto intact_count =
        count([](const peer& each) { return each.info.memory == file_condition::intact; });
    if (persistent_.memory == file_condition::lost && !is_alone() && intact_count < all - all / 2)
        return "too many watchdog nodes have lost their state file; delete pgtorii_ha on all nodes "
               "to start over";
    return {};
}

/// Restores the right to vote once enough peers have sent their terms and states. Any newer term or
/// state has been adopted by then.
void consensus::try_resume_voting()
{
    if (is_state_trusted() || !why_voting_is_unsafe().empty()) return;
    // This node may already have voted in the current term, so mark its vote as used.
    if (persistent_.memory != file_condition::intact) persistent_.vote = config_.self;
    persistent_.memory = file_condition::intact;
    persistent_.is_settled = true;
    persistent_.former.clear();
    persistent_.former_majority = 0;
    mark_dirty();
}

/// Discards the stored state, because it belongs to a different cluster than the leader's.
void consensus::discard_state()
{
    if (role_ == role::leader) step_down("it belongs to another cluster");
    persistent_ = {
        .memory = file_condition::lost, .self = config_.self, .members = config_.members};
    agreed_ = {};
    mark_dirty();
    role_ = role::follower;
    leader_ = -1;
    pending_vote_for_ = -1;
    grant_until_ = clock::time_point::min();
    may_vote_at_ = now_ + config_.times.election;
    queries_since_ = next_query_at_ = now_;
    for (auto& each : peers_) each.has_sent_state = false;
}

/// After startup a node does not vote for a while, because it may have promised a leader not to. No
/// such promise has a later term than a leader that has sent a heartbeat since, so the wait ends if
/// that leader hands over (`released_term`).
bool consensus::may_vote(std::uint64_t released_term) const
{
    const bool is_released = released_term != 0 && released_term == promised_term_;
    return is_state_trusted() && is_disk_writable_ && (now_ >= may_vote_at_ || is_released);
}

bool consensus::is_foreign(const watchdog_message& message) const
{
    const auto own = persistent_.state.cluster;
    return own != 0 && message.cluster != 0 && message.cluster != own;
}

std::string consensus::no_vote_reason(clock::time_point now) const
{
    if (!is_disk_writable_) return "it could not write its state file";
    if (!is_state_trusted()) {
        const auto* const cause = persistent_.memory == file_condition::lost
                                      ? "its state file was corrupt or belonged to another node"
                                  : persistent_.memory == file_condition::fresh
                                      ? "it has no state file"
                                      : "the list of watchdog nodes has changed";
        return fmt::format("{}: {}", cause, why_voting_is_unsafe());
    }
    if (now < may_vote_at_) return "it has just started";
    return {};
}

}  // namespace pgtorii::ha
