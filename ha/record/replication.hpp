#pragma once

#include "ha/record/cluster_record.hpp"
#include "ha/view/evidence.hpp"

#include <cstdint>
#include <string>

/// Which server streams from which, and how much WAL each has. With pg_monitor a standby reports
/// its sender and timeline; without it, names and positions are all the evidence there is.
namespace pgtorii::ha {

/// Returns the node's normalized name as a standby; empty if it is not known.
std::string standby_name_of(const cluster_record& record, const server_evidence& server);

/// Returns true if the server has another system identifier than the recorded cluster.
bool is_foreign(const cluster_record& record, const server_facts& facts);

/// Returns true if the node is a second address of the recorded primary. Discovery has a node for
/// each address of a leader that moves, until the record with the new one is stored.
bool is_primary_alias(const cluster_record& record, const cluster_evidence& observed,
                      const server_evidence& server);

/// Returns the backend that a standby streams from; null if there is none or it is not known.
const server_evidence* sender_of(const cluster_record& record, const cluster_evidence& observed,
                                 const server_evidence& standby);

/// Whether the standby streams the timeline of `origin` from it, directly or in a cascade.
bool streams_from(const cluster_record& record, const cluster_evidence& observed,
                  const server_evidence& standby, const server_evidence& origin);

/// Whether a standby without a WAL receiver is fed from an archive, and has reached the primary's
/// last known position.
bool catches_up_from_archive(const server_evidence& standby, const server_evidence& primary);

/// Whether any backend streams from the server, directly or in a cascade.
bool has_standbys(const cluster_record& record, const cluster_evidence& observed,
                  const server_evidence& origin);

/// Determines from the probe results whether a standby is on the primary's timeline.
node_history history_of(const cluster_record& record, const cluster_evidence& observed,
                        const server_evidence& standby);

/// Returns true if a standby that is unreachable or disconnected was pointed at a server that has
/// left the primary's timeline. Its own answer cannot show whether it followed: without a WAL
/// receiver it reports the timeline in its control file, which lags behind replay.
bool may_have_followed_rival(const cluster_record& record, const cluster_evidence& observed,
                             const server_evidence& standby);

/// Whether the server answers as a standby on the recorded timeline.
bool is_current_standby(const cluster_record& record, const server_evidence& server);

/// Returns the highest position on the recorded timeline that any server has reported.
std::uint64_t known_end_of_wal(const cluster_record& record, const cluster_evidence& observed);

/// Whether facts.received_lsn is the end of the standby's WAL.
bool is_position_known(const server_evidence& standby);

/// Whether a promotion would not have to wait for replay.
bool has_replayed_all(const server_evidence& standby);

}  // namespace pgtorii::ha
