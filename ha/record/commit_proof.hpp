#pragma once

#include "ha/record/cluster_record.hpp"
#include "ha/view/evidence.hpp"

#include <cstdint>
#include <string>

namespace pgtorii::ha {

/// Whether a server has every acknowledged synchronous commit. Each member is a reason why it may
/// not, in whole sentences; the proof is complete if all are empty.
///
/// A commit that needs k confirmations is on k of the N standbys that may give one, and a standby
/// confirms nothing past its own position. If more than N - k of them have stopped receiving at or
/// before the server's position, the old primary has acknowledged nothing later, and never will.
struct commit_proof {
    std::string evident_risk{};  ///< It lacks confirmed WAL, or a running standby may have more.
    /// Set with `evident_risk`, and also if too few standbys report their LSN.
    std::string risk{};
    std::string unsealed{};          ///< Too few have stopped receiving from the old primary.
    std::string unknown_standbys{};  ///< Standbys that pgtorii has never seen may be among the N.

    /// Returns why the proof is incomplete although there is no known risk.
    const std::string& gap() const { return unsealed.empty() ? unknown_standbys : unsealed; }
};

/// Checks whether `node` has all synchronous commits. `position` is the end of its WAL on the
/// recorded timeline.
commit_proof prove_commits(const cluster_record& record, const cluster_evidence& observed, int node,
                           std::uint64_t position);

}  // namespace pgtorii::ha
