// Decides whether a node may vote after its state file was lost or the list of nodes has changed.

#include "ha/consensus/consensus.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::ha {

/// Adopts the configured list of nodes. Removed nodes are remembered, because they could still
/// elect a leader under the old list.
void consensus::compare_lists()
{
    const auto before = std::exchange(memory_.members, config_.members);
    if (before.empty() || before == config_.members) return;
    auto& former = memory_.former;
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
    memory_.former_majority =
        memory_.is_settled ? majority : std::min(majority, memory_.former_majority);
    memory_.is_settled = false;
    note_change();
}

/// Asks all peers for their term and state. This also shows which of them are alive.
void consensus::look_around()
{
    look_at_ = now_ + (is_certain() ? config_.times.election : 2 * config_.times.heartbeat);
    settle();
    sent_status_.reset();
    for (auto& each : peers_) {
        if (now_ >= each.sight.status_at + 2 * config_.times.election) each.sight.status.reset();
        send(each.sight.id,
             question{.what = question::kind::look, .asked_at = now_, .newest = memory_.state.id});
    }
}

/// Returns why this node does not yet know enough to vote safely, or an empty string.
std::string consensus::doubt() const
{
    if (memory_.former.size() >= std::max<std::size_t>(memory_.former_majority, 1)) {
        return "removed watchdog nodes could still elect a leader; once they are permanently "
               "stopped, stop all remaining nodes, delete their pgtorii_ha, and start them";
    }
    const auto count = [this](auto is_one) {
        return static_cast<std::size_t>(std::count_if(peers_.begin(), peers_.end(), is_one));
    };
    const auto all = config_.members.size();
    const auto told = count([](const peer& each) { return each.has_told; });
    const auto founders = count([](const peer& each) { return each.has_told && each.is_founder; });
    // At the first start of a cluster a majority is enough, and the other nodes may join later.
    const bool is_founding = memory_.memory == recall::fresh && founders == told &&
                             told + 1 > all / 2 && now_ >= started_ + 2 * config_.times.election;
    if (told < peers_.size() && !is_founding) {
        std::string missing;
        for (const auto& each : peers_) {
            if (!each.has_told) missing += fmt::format(" {}", each.sight.id);
        }
        return "it is waiting for the state of these watchdog nodes:" + missing;
    }
    // Every majority includes at least one of any `all - all / 2` nodes, so these have each
    // decision.
    const auto knowing = count([](const peer& each) { return each.sight.memory == recall::whole; });
    if (memory_.memory == recall::lost && !is_alone() && knowing < all - all / 2)
        return "too many watchdog nodes have lost their state file; delete pgtorii_ha on all nodes "
               "to start over";
    return {};
}

/// Restores the right to vote once enough peers have sent their terms and states. Any newer term or
/// state has been adopted by then.
void consensus::settle()
{
    if (is_certain() || !doubt().empty()) return;
    // This node may already have voted in the current term, so mark its vote as used.
    if (memory_.memory != recall::whole) memory_.vote = config_.self;
    memory_.memory = recall::whole;
    memory_.is_settled = true;
    memory_.former.clear();
    memory_.former_majority = 0;
    note_change();
}

/// Discards the stored state, because it belongs to a different cluster than the leader's.
void consensus::forget()
{
    if (role_ == role::leader) step_down("it belongs to another cluster");
    memory_ = {.memory = recall::lost, .self = config_.self, .members = config_.members};
    agreed_ = {};
    note_change();
    role_ = role::follower;
    leader_ = -1;
    vote_owed_ = -1;
    grant_until_ = clock::time_point::min();
    votes_from_ = now_ + config_.times.election;
    looks_since_ = look_at_ = now_;
    for (auto& each : peers_) each.has_told = false;
}

/// The wait after startup covers promises that the restart has erased. None of them has a later
/// term than a leader that has sent a heartbeat since, so that leader's release ends the wait.
bool consensus::votes(std::uint64_t released) const
{
    const bool is_released = released != 0 && released == promised_term_;
    return is_certain() && has_disk_ && (now_ >= votes_from_ || is_released);
}

bool consensus::is_foreign(const member_message& message) const
{
    const auto own = memory_.state.cluster;
    return own != 0 && message.cluster != 0 && message.cluster != own;
}

std::string consensus::mute_reason(clock::time_point now) const
{
    if (!has_disk_) return "it could not write its state file";
    if (!is_certain()) {
        const auto* const cause = memory_.memory == recall::lost
                                      ? "its state file was corrupt or belonged to another node"
                                  : memory_.memory == recall::fresh
                                      ? "it has no state file"
                                      : "the list of watchdog nodes has changed";
        return fmt::format("{}: {}", cause, doubt());
    }
    if (now < votes_from_) return "it has just started";
    return {};
}

}  // namespace pgtorii::ha
