#pragma once

#include "core/cache/shared_results.hpp"
#include "core/session/parts/stage_parts.hpp"
#include "core/session/worker/session_home.hpp"
#include "routing/verdict.hpp"

namespace pgtorii::core {

// What the query cache hears of what a session writes.

/// Something with this verdict is about to be sent to the primary.
void note_written(cache_parts session, const routing::verdict& found);
/// The transaction that has just ended has changed the catalog, perhaps roles too.
runtime::task<> note_catalog_written(cache_parts session);
/// The end of a transaction, or its loss: to be called before the client hears of it.
void end_writes(const client& client, doubts& doubts, cache_state& caching);

/// The link is given up, and its server may still commit what it was told to write: that ends when
/// the server's process has.
void leave_writes(cache_parts session, const server_link& link);

/// The same for others that share a memcached: they have to know before a server may commit.
/// Returns at once if the unit at hand names nothing.
runtime::task<> announce_writes(cache_parts session, const unit& what, bool is_for_primary);

/// What memcached says of the item, and of these tables behind the version of all databases.
/// If that version is new, another pgtorii may have run DDL, and the catalog is in doubt.
runtime::task<shared_results::sight>
look_up_in_memcached(cache_parts session, std::vector<std::string> tables, std::string item);

}  // namespace pgtorii::core
