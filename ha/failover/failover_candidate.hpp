#pragma once

#include "ha/view/evidence.hpp"

#include <string>

namespace pgtorii::ha {

/// Which standby takes the place of a lost primary.
struct candidate {
    int node = -1;            ///< -1: none can, now.
    std::string reservation;  ///< Why none can; or what speaks against the one that was chosen.
};

/// Of those that answer: the newest timeline, then the most WAL, then the lowest id. `by_id`: the
/// lowest id, as Pgpool-II has it. With synchronous replication nobody is chosen while all those
/// that might have the last commits are away: a client was told that they are safe.
candidate choose_candidate(const cluster_evidence& seen, int lost_primary, bool by_id);

}  // namespace pgtorii::ha
