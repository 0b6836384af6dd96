#pragma once

#include "core/session/parts/session_state.hpp"

// The sixth stage: sends a request to a server.

namespace pgtorii::core {

/// Sends a request, or a segment of one, on the connection that was checked out for it.
void send_request(session_state& session, server_link& link, const request_framing& framing);

/// Queues a deferred BEGIN in front of the transaction's first statement. No Sync separates them,
/// so the server skips the statement if BEGIN fails. The caller must flush `link`.
void queue_begin(session_state& session, server_link& link);

/// Records the portal of a single statement, if it may outlive the request.
void record_portal(const transaction& transaction, session_work& work, int node);

/// Makes the oldest queued request the current one, and records its effects and expected replies.
const queued_request& resume_queued(session_state& session, server_link& link);

/// Records the possible writes of all queued requests, whose replies will not be read.
void note_unanswered(session_state& session, server_link& link);

}  // namespace pgtorii::core
