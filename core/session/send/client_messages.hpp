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
/// Sends as much of a message as has arrived, with the statement's name on server connections.
void write_renamed(session_home& home, server_link& link, const request_message& item,
                   std::span<const std::byte> bytes);
/// Records the effects and the expected reply of an extended message. `is_on_standby` means that
/// the session's writes go to another connection.
void note_message_sent(session_state& session, server_link& link, const request_message& item,
                       bool is_on_standby);
/// Sends the messages in client_request::items.
void send_extended(session_state& session, server_link& link, std::span<const std::byte> bytes);

}  // namespace pgtorii::core
