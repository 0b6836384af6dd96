#pragma once

#include "ha/record/cluster_record.hpp"
#include "ha/record/commit_proof.hpp"
#include "ha/view/evidence.hpp"

#include <cstdint>
#include <string>

/// Pure functions that choose the new primary and estimate the data loss.
namespace pgtorii::ha {

struct candidate {
    int node = -1;         ///< The new primary; -1 if no server is safe to use.
    std::string reason{};  ///< Why no server is safe, or a warning about the chosen one.
    int next_best = -1;    ///< If none is safe, the server to suggest to the administrator.
};

/// The data that is lost if a server replaces the recorded primary.
struct wal_loss {
    std::uint64_t bytes = 0;
    commit_proof proof{};
    /// False if the successor's LSN is unknown, so that `bytes` means nothing.
    bool is_known = true;
};

/// Estimates the data loss if `successor`, a standby or a promoted one, becomes the primary.
wal_loss loss_with(const cluster_record& record, const cluster_evidence& observed,
                   const server_evidence& successor);

/// Chooses the standby that replaces a lost primary: of those that pass failover_synchronous_guard
/// and failover_max_lag, the one with the most WAL, then the highest priority. With
/// `needs_replay`, a standby whose replay is held up is passed over.
candidate choose_candidate(const cluster_record& record, const cluster_evidence& observed,
                           const failover_config& config, bool needs_replay);

/// Returns why `successor` must not be promoted until more standbys are sealed; empty if it may.
std::string missing_seals(const cluster_record& record, const cluster_evidence& observed,
                          const failover_config& config, const server_evidence& successor);

/// Two standbys, of which one is to stream missing WAL from the other before its promotion.
struct wal_transfer {
    int from = -1;
    int to = -1;  ///< -1: no transfer is needed, or none would help.
};

/// If no eligible standby has the most WAL, chooses one that is to fetch it.
wal_transfer choose_wal_transfer(const cluster_record& record, const cluster_evidence& observed,
                                 const failover_config& config, bool needs_replay);

/// Chooses among the servers that were promoted outside pgtorii. The recorded primary has been down
/// since `failed_at`. The reason is empty if there is no such server.
candidate choose_promoted(const cluster_record& record, const cluster_evidence& observed,
                          const failover_config& config, clock::time_point failed_at);

/// Chooses the primary of a cluster without a recorded history.
candidate choose_first_primary(const cluster_record& record, const cluster_evidence& observed);

}  // namespace pgtorii::ha
