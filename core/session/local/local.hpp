#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/request_result.hpp"
#include "core/session/parts/stage_parts.hpp"

// The fourth stage: answers a request without a server, if that is possible.

namespace pgtorii::core {

/// Answers SHOW POOL_*, PGPOOL ..., EXPLAIN (ROUTE), and requests that ask nothing of a server.
runtime::task<request_outcome> answer_command(connection_parts session, const unit& what);
/// Answers from memcached. Otherwise announces there what the request may write.
runtime::task<request_outcome> answer_with_memcached(local_parts session, const unit& what,
                                                     const unit_route& route);
/// Works like wait_for_replay(), and refuses a request that was canceled meanwhile.
runtime::task<request_outcome> wait_to_record(local_parts session, const unit& what);
/// Offers the query cache the second segment of a request whose first has only described a
/// statement on `link`. Returns true if all messages before the Sync have been answered.
runtime::task<bool> answer_after_describe(local_parts session, const unit& what,
                                          const unit_route& route, const server_link& link);
/// Takes the place of the steps for either kind of cache with causal_reads = cluster.
runtime::task<request_outcome> answer_after_snapshot(local_parts session, const unit& what,
                                                     const unit_route& route);

}  // namespace pgtorii::core
