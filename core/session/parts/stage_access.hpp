#pragma once

#include "core/session/parts/session_view.hpp"

// Lists the parts of a session that each job may read or change. A function that needs up to three
// parts takes them as parameters. Any other takes the narrowest view that has them.

namespace pgtorii::core {

/// For testing whether the session depends on its connection to the primary.
using state_access = session_view<const session_record, const lease, const pinning>;

/// For describing a session for SHOW and REST.
using report_access = session_view<const client, const session_record, const transaction,
                                   const lease, const pinning, const idle_time, const unit_at_work>;
/// For testing whether a connection or the cache suits the session. Changes nothing.
using inspection_access =
    session_view<const client, const session_record, const transaction, const lease, const pinning,
                 const client_stream, const pending_effects, const unit_at_work>;
/// For finding requests in the client's input, or dropping them.
using input_access =
    session_view<client, const transaction, const lease, client_stream, unit_at_work>;
/// For splitting a request in the client's input.
using batch_access = session_view<client, const session_record, const transaction, client_stream>;

/// For waiting for the client, and measuring its idle time.
using idle_access =
    session_view<client, const transaction, lease, idle_time, client_stream, unit_at_work>;
/// For resolving prepared statement names, and looking up catalog facts.
using analysis_access = session_view<const client, session_record, const transaction, const lease,
                                     const pending_effects, unit_at_work>;
/// For recording what a statement may leave on a server, and pinning the session for it.
using pinning_access = session_view<const client, session_record, const transaction, lease, pinning,
                                    pending_effects, unit_at_work>;
/// For choosing the node of a request.
using routing_access = session_view<client, session_record, const transaction, lease, causal_reads,
                                    const pending_effects, unit_at_work>;
/// For invalidating cached results.
using cache_access = session_view<client, session_record, const transaction, const lease,
                                  pending_effects, cache_state, unit_at_work>;
/// For running an internal query and waiting for its result.
using internal_query_access = session_view<client, const lease, unit_at_work, reply_reader>;
/// For replaying the session's state on a server connection.
using replay_access =
    session_view<client, session_record, transaction, const lease, const pinning,
                 const client_stream, const pending_effects, unit_at_work, reply_reader>;
/// For asking servers what state the session has left there.
using state_check_access =
    session_view<client, session_record, transaction, lease, pinning, const client_stream,
                 pending_effects, unit_at_work, reply_reader>;
/// For ending a request that is not served.
using refusal_access = session_view<client, session_record, transaction, lease, const pinning,
                                    client_stream, pending_effects, cache_state, unit_at_work>;
/// For aborting a transaction, or handling the loss of its server.
using failure_access =
    session_view<client, session_record, transaction, lease, pinning, client_stream,
                 pending_effects, cache_state, unit_at_work, reply_reader>;
/// For sending the client's messages, and recording what they may do.
using send_access = session_view<client, session_record, transaction, lease, pinning, client_stream,
                                 pending_effects, cache_state, unit_at_work>;
/// For applying a server's replies to the session.
using reply_access = session_view<client, session_record, transaction, lease, pinning, causal_reads,
                                  client_stream, pending_effects, cache_state, unit_at_work>;
/// For answering a request without a server.
using local_answer_access =
    session_view<client, session_record, transaction, lease, const pinning, causal_reads,
                 client_stream, pending_effects, cache_state, unit_at_work>;
/// For getting, changing, losing or releasing server connections, which uses most of the jobs
/// above.
using connection_access =
    session_view<client, session_record, transaction, lease, pinning, causal_reads, client_stream,
                 pending_effects, cache_state, unit_at_work, reply_reader>;

}  // namespace pgtorii::core
