#pragma once

#include "ha/record/cluster_record.hpp"
#include "ha/view/evidence.hpp"

#include <cstdint>
#include <string>

/// The guard for synchronous commits. A commit that needs k confirmations is on at least k of the N
/// standbys that may give one. If fewer than k of those are unreachable, the most advanced of the
/// others has every acknowledged commit.
namespace pgtorii::ha {

/// Updates record.sync and each node's sync role from the primary's last answer.
void track_synchronous_set(cluster_record& record, const cluster_evidence& seen,
                           const server_evidence& primary);

/// Returns a listed name that the guard ignores because it may be the primary's own, which is not
/// known; empty if there is none. Many clusters list all servers, and could otherwise not fail
/// over.
std::string assumed_name_of(const cluster_record& record, const cluster_evidence& seen,
                            const server_evidence& primary);

/// Returns the position that enough synchronous standbys are known to have replayed.
std::uint64_t confirmed_position(const cluster_record& record, const cluster_evidence& seen,
                                 const server_evidence& primary);

/// Returns why a server whose WAL ends at `position` may lack an acknowledged synchronous commit;
/// empty if it has all of them, or if there are none.
std::string synchronous_risk(const cluster_record& record, const cluster_evidence& seen, int node,
                             std::uint64_t position);

/// Returns sentences, each after a space, for what synchronous_risk() assumes and cannot check.
std::string synchronous_assumptions(const cluster_record& record, const cluster_evidence& seen);

/// Whether the primary has fewer synchronous standbys than its commits wait for.
bool lacks_synchronous_standbys(const server_facts& primary);

}  // namespace pgtorii::ha
