#pragma once

#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// A unit's way to its link: what is expected back, and what the session has to remember.

/// What the session has to remember of statements that are about to be sent.
/// `runs_content`: it is a PREPARE whose statement a Bind has named.
void note_sent(send_parts session, server_link& link, const routing::query_facts_ptr& facts,
               bool runs_content = false);
/// What was noted of the last unit is forgotten.
void begin_unit(unit_at_work& work);
/// One more part of a Query that is too long to be kept. At its end it has told whether it was a
/// single INSERT or the like; any other text has effects that nobody knows.
void read_long_text(send_parts session, std::span<const std::byte> part);
/// Sends a Query, as far as it is there.
void send_query(send_parts session, server_link& link, const unit& what,
                std::span<const std::byte> bytes);
/// Writes a message that names a statement which stands under another name on links, as far as it
/// is there.
void write_renamed(session_home& home, server_link& link, const unit_item& item,
                   std::span<const std::byte> bytes);
/// Notes what a message of an extended unit does, and what answers it. `is_away`: the link is not
/// that of the session's writes.
void expect_item(send_parts session, server_link& link, const unit_item& item, bool is_away);
/// Sends the messages in unit_at_work::items.
void send_extended(send_parts session, server_link& link, std::span<const std::byte> bytes);

}  // namespace pgtorii::core
