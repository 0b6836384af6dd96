#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

// Handles a transaction that has lost its server and that the client has not ended.

/// Reports the loss of a transaction that has been replaced already, if the request is a Query that
/// would go on after its COMMIT. Returns true if the request has been answered.
bool refuse_work_after_commit(session_state& session, request_framing& framing);

/// Opens a failed transaction on the current primary, so that PostgreSQL gives the proper answers.
/// Returns true if the request may go there, and false if it has been answered.
runtime::task<bool> replace_lost_transaction(session_state& session, request_framing& framing);

/// Moves a read-only transaction that has lost its server to the primary, before a request is
/// routed. For a ROLLBACK, gives it up instead. Returns false if the request has been answered.
runtime::task<bool> move_before_request(session_state& session, request_framing& framing);

}  // namespace pgtorii::core
