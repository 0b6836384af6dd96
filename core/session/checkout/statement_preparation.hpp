#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

// Prepares statements on a server connection before a request is sent, and waits for the result.

/// Prepares the statements that a Query names and `link` lacks. Returns false if the one to run
/// cannot be prepared (its table is gone); the client then has PostgreSQL's error.
runtime::task<bool> replay_statements(session_state& session, server_link& link);
/// Learns the parameter types of the statements that PREPARE has created. Requires that no
/// transaction is open, which an error of the Describe would abort. Always returns true.
runtime::task<bool> describe_sql_statements(session_state& session);
/// Returns true if the client relies on an earlier description of a result, unverified on `link`.
bool must_check_result_type(session_state& session, const request_framing& framing,
                            server_link& link);
/// Prepares and describes the statements whose result type is unverified. Returns false if that
/// fails or a result type has changed; the client then has the error that PostgreSQL would give.
/// The caller must check whether the connection was lost.
runtime::task<bool> replay_and_describe(session_state& session, server_link& link);

}  // namespace pgtorii::core
