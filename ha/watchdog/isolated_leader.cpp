#include "ha/watchdog/isolated_leader.hpp"

#include "ha/watchdog/peer_reports.hpp"

#include <fmt/format.h>

#include <chrono>

namespace pgtorii::ha {
namespace {

/// A leader that has stepped down is ineligible for up to this long.
constexpr clock::duration isolation_period = std::chrono::seconds{60};
/// No node can write without a leader, so a handover that has failed is rarely repeated.
constexpr clock::duration failed_handover_pause = std::chrono::minutes{10};

}  // namespace

isolated_leader::action isolated_leader::step(const cluster_evidence& observed,
                                              const consensus& self, clock::time_point now)
{
    if (!reason_.empty()) return step_while_ineligible(observed, self, now);
    if (observed.primary >= 0) retry_at_ = clock::time_point::min();
    const int primary = self.agreed().memory.primary;
    if (!self.can_decide(now) || self.newest().is_closed || observed.primary >= 0 ||
        !only_peers_reach_primary(observed, primary, self, now)) {
        isolated_since_.reset();
        return action::none;
    }
    // Wait, because the peers may not have noticed a failure of the primary yet. Peers that are no
    // quorum must also have probed it meanwhile: the silent nodes may have failed with the primary.
    if (!isolated_since_) isolated_since_ = now;
    const bool is_confirmed = quorum_reaches(primary, self, now) ||
                              self.has_successor_that_reaches(primary, *isolated_since_, now);
    if (!is_confirmed || now < *isolated_since_ + 2 * election_ || now < retry_at_)
        return action::none;
    reason_ =
        fmt::format("it cannot reach the primary (node {}), but other watchdog nodes can", primary);
    isolated_since_.reset();
    stepped_down_at_ = now;
    has_seen_successor_ = false;
    return action::step_down;
}

isolated_leader::action isolated_leader::step_while_ineligible(const cluster_evidence& observed,
                                                               const consensus& self,
                                                               clock::time_point now)
{
    has_seen_successor_ |= self.leader() >= 0 && self.leader() != self.self();
    // The successor may be unable to reach a quorum, which this node cannot know beforehand.
    const auto period = has_seen_successor_ ? isolation_period : 2 * election_;
    if (observed.primary < 0 && now < stepped_down_at_ + period) return action::none;
    if (!has_seen_successor_) retry_at_ = now + failed_handover_pause;
    reason_.clear();
    return action::become_eligible;
}

}  // namespace pgtorii::ha
