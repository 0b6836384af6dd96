#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/request_result.hpp"
#include "core/session/parts/session_state.hpp"

// The fourth stage: answers a request without a server, if that is possible.

namespace pgtorii::core {

/// Answers SHOW POOL_*, PGPOOL ..., EXPLAIN (ROUTE), and requests that need no server.
runtime::task<request_outcome> answer_command(session_state& session,
                                              const request_framing& framing);
/// Answers from memcached. On a miss, announces the request's possible writes there.
runtime::task<request_outcome> answer_with_memcached(session_state& session,
                                                     const request_framing& framing,
                                                     const request_route& route);
/// Waits for the standby to catch up, so that its result can be cached. Refuses a request that was
/// canceled meanwhile.
runtime::task<request_outcome> wait_to_record(session_state& session,
                                              const request_framing& framing);
/// Tries the query cache for the Bind and Execute of a request that has so far only described a
/// statement on `link`. Returns true if all messages before the Sync have been answered.
runtime::task<bool> answer_after_describe(session_state& session, const request_framing& framing,
                                          const request_route& route, const server_link& link);
/// With causal_reads = cluster, waits for a snapshot of the primary and then tries the local cache
/// or memcached.
runtime::task<request_outcome> answer_after_snapshot(session_state& session,
                                                     const request_framing& framing,
                                                     const request_route& route);

}  // namespace pgtorii::core
