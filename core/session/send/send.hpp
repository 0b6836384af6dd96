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

/// Initializes the state of a new request. Outside a transaction, saves a read for a retry.
void begin_sending(session_state& session, const server_link& link, const request_framing& framing,
                   std::span<const std::byte> bytes);

/// Keeps a request of a transaction block if it may be retried. Its effects must be recorded.
void save_for_retry_in_transaction(session_state& session, const server_link& link,
                                   const request_framing& framing,
                                   std::span<const std::byte> bytes);

}  // namespace pgtorii::core
