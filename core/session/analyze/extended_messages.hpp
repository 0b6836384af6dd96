#pragma once

#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// The messages of extended units.

/// Decodes one message of an extended unit. A message that can't be decoded goes to the server as
/// it is, which refuses it in its own words.
void read_item(analysis_parts session, protocol::frame_header header, std::size_t at,
               unit_item& item);
/// As much of a Parse or Bind that is too long to be kept as the names at its head tell. Such a
/// statement can't be prepared again elsewhere: it is the primary's, and its text is for the log.
unit_item read_item_head(const client& client, const session_record& record,
                         const unit_at_work& work, protocol::frame_header header);
/// This message of the segment that is being read may change what the name of a statement means.
void keep_name(unit_at_work& work, const unit_item& item);
/// Takes note of an item that belongs to the segment: what names mean from here on.
void apply_item(unit_at_work& work, const unit_item& item);
/// What is made of later messages of the unit depends on what this one does: settings, names of
/// statements.
bool changes_record(const session_record& record, const unit_item& item);
/// Such a message was sent and is not answered. Until then nothing is read that depends on it: what
/// a server would be brought to might be wrong.
bool is_record_behind(unit_at_work& work, const server_link& link);
/// A message that names a statement which stands under another name on links.
bool is_renamed(const unit_item& item);
/// The statement that the server must know before it reads this item, as far as we know it.
const prepared_statement* item_statement(const unit_item& item);
/// The name under which it must know it: to refuse a second one, the client's own.
const std::string& item_name(const unit_item& item);

}  // namespace pgtorii::core
