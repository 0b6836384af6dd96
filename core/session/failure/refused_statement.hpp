#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/request_result.hpp"
#include "core/session/parts/session_state.hpp"

// Ends requests that fail in pgtorii, possibly inside a transaction block. The block fails with
// them, as in PostgreSQL: a COMMIT would otherwise commit it without the failed statement.

namespace pgtorii::core {

/// Ends an unsent request. The client has a refusal, or has received an error.
runtime::task<request_outcome> fail_request(session_state& session, const request_framing& framing);
/// Answers a request that the client has canceled while it waited. Returns `pending` if it has not.
runtime::task<request_outcome> fail_if_canceled(session_state& session,
                                                const request_framing& framing);
/// Ends a request whose next segment (its part for one node) cannot be sent. The client's refusal
/// says why. `is_whole` is that of the segment.
runtime::task<> fail_segment(session_state& session, bool is_whole);

}  // namespace pgtorii::core
