#pragma once

#include "core/session/parts/session_state.hpp"

#include <span>
#include <string>

// The sixth stage: sends a request to a server.

namespace pgtorii::core {

/// Sends a request, or a segment of one, on the connection that was checked out for it.
void send_request(session_state& session, server_connection& server,
                  const request_framing& framing);

/// Queues a deferred BEGIN in front of the transaction's first statement. No Sync separates them,
/// so the server skips the statement if BEGIN fails. The caller must flush `server`.
void queue_begin(session_state& session, server_connection& server);

/// Records the portal of a single statement, if it may outlive the request.
void record_portal(const transaction& transaction, session_work& work, int node);

/// Makes the oldest queued request the current one, and records its effects and expected replies.
const queued_request& resume_queued(session_state& session, server_connection& server);

/// Records the possible writes of all queued requests, whose replies will not be read.
void note_unanswered(session_state& session, server_connection& server);

/// Sends the requests in the client's input that follow `current`, which runs on `server`, until
/// one depends on an outstanding reply. They are then queued in session_work::pipeline.
void send_ahead(session_state& session, server_connection& server, const request_framing& current);

// Sends the client's messages, and records their expected replies and effects.

/// Records the effects of statements that are about to be sent. `runs_content` means that a Bind
/// has named the statement made by this PREPARE.
void note_sent(session_state& session, server_connection& server,
               const routing::query_facts_ptr& facts, bool runs_content = false);
/// Records a statement's possible effects for the session's connections, its later reads and the
/// query cache.
void record_effects(session_state& session, server_connection& server,
                    const routing::statement_effects& effects);

/// Clears the state of the previous request.
void enter_request(session_work& work);
/// Scans the next part of a Query that is too long to buffer. Its effects are unknown unless it
/// consists only of INSERT or similar statements.
void read_long_text(session_state& session, std::span<const std::byte> part);
/// Counts, logs and times a Query, and records its effects.
void note_query(session_state& session, server_connection& server, std::span<const std::byte> bytes,
                bool is_whole);

/// Sends as much of a Query as has arrived.
void send_query(session_state& session, server_connection& server, const request_framing& framing,
                std::span<const std::byte> bytes);

// An extended message is recorded and written by the same two functions, whether it is part of a
// buffered request, streamed, or sent ahead. `input` begins with as much of the message as has
// arrived, and goes on with the messages after it.

/// Records the effects and the expected replies of a message.
void note_message(session_state& session, server_connection& server, const request_message& item,
                  std::span<const std::byte> input);
/// Writes a message with the statement's name on server connections, and the Describe that a Parse
/// may need.
void write_message(worker_context& worker, server_connection& server, const request_message& item,
                   std::span<const std::byte> input);
/// Sends the internal messages that must precede a message, and then records and writes it.
void send_message(session_state& session, server_connection& server, const request_message& item,
                  std::span<const std::byte> input);
/// Sends the messages of the current request.
void send_extended(session_state& session, server_connection& server,
                   std::span<const std::byte> bytes);

// Sends effect checks: queries around a transaction with unknown effects, which show whether it has
// changed the catalog or name resolution. They use the extended protocol, because a Query would end
// the client's unnamed statement, which may be too long to be prepared again.

struct check_options {
    bool limits_lock_waits = true;  ///< Needs the right to call set_config().
    bool prepares = true;           ///< The checks stay prepared on the connection.
};

/// Sends a preamble and the effect check, which return one row each, and then `state_queries`. With
/// `prepares`, this fails with division_by_zero if code has dropped or replaced a prepared check.
void send_checks(worker_context& worker, server_connection& server,
                 std::span<const std::string> state_queries, check_options options);
/// Returns false if the session has a statement with the name of a prepared check.
bool may_prepare_checks(const session_record& record);
/// Makes the next send_checks() prepare the checks again.
void forget_prepared_checks(server_connection& server);

}  // namespace pgtorii::core
