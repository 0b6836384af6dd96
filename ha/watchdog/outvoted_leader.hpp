#pragma once

#include "ha/consensus/consensus.hpp"
#include "ha/view/cluster_event.hpp"
#include "ha/view/evidence.hpp"

#include <optional>

namespace pgtorii::ha {

/// Handles the case that the leader reaches the primary while most nodes do not. The primary counts
/// as failed only if it can be replaced, since it still serves the leader's clients. No I/O.
class outvoted_leader {
public:
    /// The other nodes get `grace_period` to notice that a primary is back, and a blocked failover
    /// gets as long to continue.
    explicit outvoted_leader(clock::duration grace_period) : grace_period_(grace_period) {}

    /// Called regularly, on any node. `may_fail_over` is what the configuration allows. Returns a
    /// message for the log when the decision changes.
    std::optional<log_text> step(const cluster_evidence& observed, const consensus& self,
                                 bool may_fail_over, clock::time_point now);

    /// Marks the primary as failed if that is the decision. The standbys in `unreachable_servers`
    /// are then excluded as candidates.
    void apply(cluster_evidence& observed, const server_set& unreachable_servers) const;

private:
    /// A period in which the leader reaches the primary and most nodes do not.
    struct dispute {
        int primary = -1;
        clock::time_point since{};
        /// The last time at which no failover was blocked.
        clock::time_point unblocked_at{};
        /// Whether the primary is treated as failed; nullopt until that is decided.
        std::optional<bool> replaces{};
        /// The failover was blocked for too long, so the primary stays.
        bool has_given_up = false;
    };

    clock::duration grace_period_;
    dispute dispute_;
};

}  // namespace pgtorii::ha
