#pragma once

#include "ha/record/cluster_record.hpp"
#include "ha/view/evidence.hpp"

#include <cstdint>
#include <string>

namespace pgtorii::ha {

/// Updates record.sync and each node's sync role from the primary's last answer, for a setting that
/// pgtorii only observes. Every listed name counts, connected or not.
void track_synchronous_set(cluster_record& record, const cluster_evidence& observed,
                           const server_evidence& primary);

/// Raises the minimum LSN of a failover candidate to `lsn`, unless it is already higher.
void raise_minimum_lsn(cluster_record& record, std::uint64_t lsn);

/// Returns the one name in synchronous_standby_names that no server uses; empty if there is none,
/// or several.
std::string unused_listed_name(const cluster_record& record, const cluster_evidence& observed,
                               const server_evidence& primary);

/// Returns the position that enough synchronous standbys are known to have replayed.
std::uint64_t confirmed_position(const cluster_record& record, const cluster_evidence& observed,
                                 const server_evidence& primary);

/// Whether the primary has fewer synchronous standbys than its commits wait for.
bool lacks_synchronous_standbys(const server_facts& primary);

}  // namespace pgtorii::ha
