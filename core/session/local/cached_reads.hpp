#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/local/cacheable_read.hpp"

#include <string>
#include <string_view>

// Answers reads from the query cache, and records results for it.

namespace pgtorii::core {

/// Answers the current request from the cache, without a connection or a pool slot. Returns false
/// on a miss, and then starts to record the result from the node of `route` if it is cacheable.
bool answer_from_cache(session_state& session, const request_framing& framing,
                       const request_route& route);
/// With causal_reads = cluster, waits up to causal_reads_timeout for a sample of the primary's
/// snapshot. Without one, a cacheable read bypasses the cache.
runtime::task<> wait_for_snapshot(session_state& session, const request_framing& framing);
/// Returns true if the read's result can be cached only after the standby has caught up.
bool awaits_replay(const cache_state& caching);
/// Waits up to causal_reads_timeout until the standby is known to have the last writes to the
/// tables of the read. Otherwise the result is not cached.
runtime::task<> wait_for_replay(client& client, cache_state& caching, session_work& work);
/// Caches the recorded answer of a completed request, if `link` is to the expected node.
void store_recorded_result(session_state& session, const server_link& link);
/// Returns why a query's result does or does not come from the cache, for EXPLAIN (ROUTE).
std::string explain_caching(session_state& session, const routing::query_facts_ptr& facts,
                            std::string_view sql);

// The memcached path shares these steps.

/// Begins the cache's work on a request or segment. Returns nullopt unless it is a single SELECT
/// that fetches all its rows.
std::optional<cacheable_read> begin_lookup(session_state& session, const request_framing& framing);
/// Why a read cannot be cached. If it can, `why` is `none` and `catalog` is not null.
struct cacheability {
    routing::cache_refusal why = routing::cache_refusal::none;
    const routing::catalog_facts* catalog = nullptr;
};
cacheability check_read_cacheable(session_state& session, const cacheable_read& read);
/// Identifies the result that is expected from a node.
struct expected_result {
    std::string key;
    int node = -1;
};
/// Starts to record a result, or returns the reason why it could be older than its tables.
routing::cache_refusal begin_recording(session_state& session, const cacheable_read& read,
                                       expected_result key_and_node,
                                       const routing::catalog_facts& catalog);

}  // namespace pgtorii::core
