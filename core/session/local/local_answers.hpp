#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

#include <optional>

namespace pgtorii::core {

// Answers requests that need no server. The command is in client_request::facts: SHOW POOL_*,
// PGPOOL ... or EXPLAIN (ROUTE).

using command_error = std::optional<protocol::pg_error>;

/// Lets the worker's other sessions run: a pipeline of commands never waits for a server.
runtime::task<> yield_to_other_sessions(client& client);
/// Waits for what the command reports: the status of the nodes, and the sessions of all workers.
/// Returns an error if the wait was canceled or has timed out.
runtime::task<command_error> collect_for_command(session_state& session, census& snapshot);
/// Runs the command, and appends its replies as for a Query, without ReadyForQuery.
command_error run_local_command(session_state& session, const census& snapshot,
                                protocol::message_buffer& out);
/// Appends replies that begin with the command's RowDescription, or nothing if it returns no rows.
/// The command takes no effect.
command_error describe_command(session_state& session, protocol::message_buffer& out);
/// Answers a Query that is a command or DEALLOCATE, or a request of only Close and Sync.
void answer_locally(session_state& session, const request_framing& framing, const census& snapshot);

}  // namespace pgtorii::core
