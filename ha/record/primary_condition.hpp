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
    other_history,  ///< It has another system identifier, an older timeline, or lost WAL.
    fenced,         ///< Another pgtorii has made it read-only for a switchover.
    contested,      ///< At startup, the standbys follow another, newer primary.
    deposed,        ///< Patroni names another leader.
};

primary_condition condition_of_primary(const cluster_record& record,
                                       const cluster_evidence& observed);

/// Returns an upper bound on the WAL of the recorded timeline that the primary still has.
std::uint64_t retained_position(const cluster_record& record, const server_facts& primary);

/// Returns true if a standby has replayed past retained_position(). With `needs_proof`, only
/// standbys that answered before the primary was probed count, since the primary may be writing.
bool is_behind_standby(const cluster_record& record, const cluster_evidence& observed,
                       bool needs_proof);

/// Detects a failover that happened while pgtorii was not running. Returns a primary on a newer
/// timeline that has standbys, if the recorded primary has none and this process has not sent any
/// write yet; otherwise null.
const server_evidence* newer_primary_at_start(const cluster_record& record,
                                              const cluster_evidence& observed);

/// Returns a writable server of the same cluster as `leader` on a newer timeline, or null.
const server_evidence* successor_of(const server_evidence& leader,
                                    const cluster_evidence& observed);

}  // namespace pgtorii::ha
