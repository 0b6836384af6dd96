#pragma once

#include "ha/consensus/consensus.hpp"
#include "ha/view/evidence.hpp"

#include <cstdint>
#include <optional>
#include <string>

namespace pgtorii::ha {

/// Handles the case that the leader cannot reach the primary while another node can. The leader
/// hands over to that node, and is ineligible for a while. No I/O.
class isolated_leader {
public:
    enum class action : std::uint8_t {
        none,
        step_down,        ///< Hand over, and then become ineligible for reason().
        become_eligible,  ///< reason() has become empty.
    };

    /// `election` is the election timeout of the consensus.
    explicit isolated_leader(clock::duration election) : election_(election) {}

    /// Called regularly, on any node. `now` uses the clock of the consensus.
    action step(const cluster_evidence& observed, const consensus& self, clock::time_point now);

    /// Returns why this node must not lead, or an empty string if it may.
    const std::string& reason() const { return reason_; }

private:
    action step_while_ineligible(const cluster_evidence& observed, const consensus& self,
                                 clock::time_point now);

    clock::duration election_;
    /// Since when only peers reach the primary.
    std::optional<clock::time_point> isolated_since_;
    std::string reason_;
    clock::time_point stepped_down_at_{};
    bool has_seen_successor_ = false;
    /// After a handover that produced no leader, the next one waits until this time.
    clock::time_point retry_at_ = clock::time_point::min();
};

}  // namespace pgtorii::ha
