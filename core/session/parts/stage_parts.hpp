#pragma once

#include "core/session/parts/session_view.hpp"

// Lists the parts of a session that each job may read or change. A function that needs up to three
// parts takes them as parameters. Any other takes the narrowest view that has them.

namespace pgtorii::core {

/// Describes a session for SHOW and REST.
using report_parts = session_view<const client, const session_record, const transaction,
                                  const lease, const pinning, const idle_time, const unit_at_work>;
/// Tests whether a connection or the cache suits the session. Changes nothing.
using inspect_parts =
    session_view<const client, const session_record, const transaction, const lease, const pinning,
                 const client_stream, const pending_effects, const unit_at_work>;
/// Finds requests in the client's input, or drops them.
using read_parts =
    session_view<client, const transaction, const lease, client_stream, unit_at_work>;
/// Waits for the client, and measures its idle time.
using idle_parts =
    session_view<client, const transaction, lease, idle_time, client_stream, unit_at_work>;
/// Resolves prepared statement names, and looks up catalog facts.
using analysis_parts = session_view<const client, session_record, const transaction, const lease,
                                    const pending_effects, unit_at_work>;
/// Records what a statement may leave on a server, and pins the session for it.
using pin_parts = session_view<const client, session_record, const transaction, lease, pinning,
                               pending_effects, unit_at_work>;
/// Chooses a node.
using route_parts = session_view<client, session_record, const transaction, lease, causal_reads,
                                 const pending_effects, unit_at_work>;
/// Invalidates cached results.
using cache_parts = session_view<client, session_record, const transaction, const lease,
                                 pending_effects, cache_state, unit_at_work>;
/// Runs an internal query and waits for its result.
using query_parts = session_view<client, const lease, unit_at_work, reply_reader>;
/// Replays the session's state on a server connection.
using replay_parts = session_view<client, session_record, transaction, const lease, const pinning,
                                  const pending_effects, unit_at_work, reply_reader>;
/// Asks servers what state the session has left there.
using check_parts = session_view<client, session_record, transaction, lease, pinning,
                                 pending_effects, unit_at_work, reply_reader>;
/// Ends a request that is not served.
using refusal_parts = session_view<client, session_record, const transaction, lease, client_stream,
                                   pending_effects, cache_state, unit_at_work>;
/// Aborts a transaction, or handles the loss of its server.
using loss_parts = session_view<client, session_record, transaction, lease, pinning,
                                pending_effects, cache_state, unit_at_work, reply_reader>;
/// Sends the client's messages, and records what they may do.
using send_parts = session_view<client, session_record, transaction, lease, pinning, client_stream,
                                pending_effects, cache_state, unit_at_work>;
/// Applies what a server has done to the session.
using reply_parts = session_view<client, session_record, transaction, lease, pinning, causal_reads,
                                 const client_stream, pending_effects, cache_state, unit_at_work>;
/// Answers without a server.
using local_parts =
    session_view<client, session_record, transaction, lease, const pinning, causal_reads,
                 client_stream, pending_effects, cache_state, unit_at_work>;
/// Gets, changes, loses or releases server connections, which uses most of the jobs above.
using connection_parts =
    session_view<client, session_record, transaction, lease, pinning, causal_reads, client_stream,
                 pending_effects, cache_state, unit_at_work, reply_reader>;

}  // namespace pgtorii::core
