#pragma once

#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

// Sends the client's messages, and records their expected replies and effects.

/// Records the effects of statements that are about to be sent. `runs_content` means that a Bind
/// has named the statement made by this PREPARE.
void note_sent(session_state& session, server_link& link, const routing::query_facts_ptr& facts,
               bool runs_content = false);
/// Records a statement's possible effects for the session's connections, its later reads and the
/// query cache.
void record_effects(session_state& session, server_link& link,
                    const routing::statement_effects& effects);

/// Clears the state of the previous request.
void enter_request(session_work& work);
/// Scans the next part of a Query that is too long to buffer. Its effects are unknown unless it
/// consists only of INSERT or similar statements.
void read_long_text(session_state& session, std::span<const std::byte> part);
/// Counts, logs and times a Query, and records its effects.
void note_query(session_state& session, server_link& link, std::span<const std::byte> bytes,
                bool is_whole);

/// Sends as much of a Query as has arrived.
void send_query(session_state& session, server_link& link, const request_framing& framing,
                std::span<const std::byte> bytes);

// An extended message is recorded and written by the same two functions, whether it is part of a
// buffered request, streamed, or sent ahead. `input` begins with as much of the message as has
// arrived, and goes on with the messages after it.

/// Records the effects and the expected replies of a message.
void note_message(session_state& session, server_link& link, const request_message& item,
                  std::span<const std::byte> input);
/// Writes a message with the statement's name on server connections, and the Describe that a Parse
/// may need.
void write_message(session_home& home, server_link& link, const request_message& item,
                   std::span<const std::byte> input);
/// Sends the internal messages that must precede a message, and then records and writes it.
void send_message(session_state& session, server_link& link, const request_message& item,
                  std::span<const std::byte> input);
/// Sends the messages of the current request.
void send_extended(session_state& session, server_link& link, std::span<const std::byte> bytes);

}  // namespace pgtorii::core
