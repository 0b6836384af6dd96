#pragma once

#include "ha/record/cluster_record.hpp"
#include "ha/view/evidence.hpp"

#include <cstdint>

namespace pgtorii::ha {

/// How the recorded primary compares with the record. Sessions write only while it is `fit`.
enum class primary_condition : std::uint8_t {
    unknown,  ///< It has not reported its role yet.
    fit,
    detached,
    down,
    in_recovery,
    other_history,  ///< It has another system identifier or an older timeline.
    fenced,         ///< Another pgtorii has made it read-only for a switchover.
    contested,      ///< See rival_at_start().
    deposed,        ///< Patroni names another leader.
};

primary_condition condition_of_primary(const cluster_record& record, const cluster_evidence& seen);

/// Returns a newer primary that has the standbys, while the recorded one has none, and this process
/// has not sent any write yet. A failover may have happened while pgtorii was not running.
const server_evidence* rival_at_start(const cluster_record& record, const cluster_evidence& seen);

}  // namespace pgtorii::ha
