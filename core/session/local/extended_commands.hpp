#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/request_result.hpp"
#include "core/session/parts/session_state.hpp"

// Answers SHOW POOL_*, PGPOOL ... and EXPLAIN (ROUTE) in the extended protocol. Their statements
// and portals have names in the session like any others, but no server has them.

namespace pgtorii::core {

/// Answers the leading messages of `framing` that belong to commands, at most up to one Execute. No
/// server may owe the client a reply. Returns false if the client has received an error or is gone.
runtime::task<bool> answer_command_messages(session_state& session, const request_framing& framing);
/// Answers the client's next message, for which is_command_query() holds, inside an extended
/// request. A Sync takes its place, to end that request. The result is as above.
runtime::task<bool> answer_command_query(session_state& session);

/// Answers the messages of pgtorii commands at the start of a request, and also its Sync if that
/// comes next. Returns `pending` if the request continues; its rest is then served like a new
/// request.
runtime::task<request_outcome> answer_leading_command(session_state& session,
                                                      const request_framing& framing);

}  // namespace pgtorii::core
