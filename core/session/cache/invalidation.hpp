#pragma once

#include "core/cache/shared_results.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/worker/session_home.hpp"
#include "routing/effects/statement_effects.hpp"

namespace pgtorii::core {

// Reports a session's writes to the query cache and to causal reads.

/// Records the writes of a statement that is about to be sent to the primary.
void note_written(session_state& session, const routing::statement_effects& effects);
/// Notifies the instances that share a memcached that the transaction just ended may have run DDL.
runtime::task<> note_catalog_written(session_state& session);
/// Reports to the query cache that a transaction's writes are over, because it has ended or was
/// lost. Must run before the client gets the result.
void end_writes(session_state& session);

/// Treats the writes of an abandoned connection as in progress until its server process exits,
/// because the server may still commit them.
void track_unfinished_writes(session_state& session, const server_link& link);

/// Announces the request's writes in memcached, for other instances, before a server can commit
/// them. Returns at once if the request names no table.
runtime::task<> announce_writes(session_state& session, const request_framing& framing,
                                bool is_for_primary);

/// Fetches `item`, the cluster-wide version, and the versions of `tables` from memcached. If the
/// cluster-wide version is new, another pgtorii may have run DDL, and the catalog cache must be
/// verified.
runtime::task<shared_results::lookup_result>
look_up_in_memcached(session_state& session, std::vector<std::string> tables, std::string item);

/// Keeps the cache from serving or storing results of the written tables while `guard` lives.
void suspend_results(const client& client, const routing::statement_effects& effects,
                     pending_writes& guard);

}  // namespace pgtorii::core
