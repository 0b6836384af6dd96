#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

// Retries a read on the primary if a standby rejects or loses it before the client has received any
// of the answer.

/// Returns true, and drops the lost connection, if the request is to be retried: the client has
/// seen no reply, and the server is down or had rejected the request. If only the connection has
/// ended, the statement or an administrator may be the cause, so there is no retry.
runtime::task<bool> may_retry_after_loss(session_state& session, server_link& link);
/// Sends the request to the primary. Returns null if the client has received an error or is gone.
runtime::task<server_link*> retry_on_primary(session_state& session,
                                             const request_framing& framing);
/// Remembers that a statement writes, after a standby has rejected it and the primary has run it.
void remember_refusal(const session_state& session);

}  // namespace pgtorii::core
