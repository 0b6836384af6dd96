#pragma once

#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// Prepared statements that a link lacks are brought there within the unit that needs them.

/// How a link is led to the settings by which a statement's text was read, and back.
struct settings_detour {
    std::vector<std::string> there;
    std::vector<std::string> back;
};

/// Another PREPARE, or DEALLOCATE: what stands under the name now doesn't matter.
inline bool only_names_one(const routing::query_facts& facts)
{
    return !facts.is_multi() && (facts.first().kind == routing::statement_kind::prepare ||
                                 facts.first().kind == routing::statement_kind::deallocate);
}
/// Whether a link does not have a statement under this name. In SQL it is the client's own.
bool lacks_statement(session_record& record, server_link& link, const prepared_statement& wanted,
                     const std::string& name);
/// Of those that the unit at hand names.
bool lacks_statements(session_record& record, const unit_at_work& work, server_link& link);
/// Those that a statement lists stand in the order in which they were made: when one is missing,
/// all are prepared again.
bool must_replay_all(session_record& record, server_link& link,
                     const std::vector<prepared_ptr>& wanted, bool are_listed);
/// A statement is brought to another server under the settings by which its own Parse was read, and
/// those of now are brought back behind it. What a transaction has set and not committed can't be
/// brought back in the same words; SET LOCAL leaves it as it is.
settings_detour detour_for(session_record& record, const transaction& transaction,
                           const server_link& link, const prepared_statement& wanted);
/// Prepares a statement on a link in the middle of a unit.
void replay_within(session_home& home, session_record& record, const transaction& transaction,
                   server_link& link, const prepared_statement& wanted);
/// Names that the texts of a Query prepare or execute, and that mean nothing in this session (any
/// more): the link must not know them either.
void close_stale_names(session_home& home, const session_record& record, const unit_at_work& work,
                       server_link& link);
/// Closes on a link what the session has forgotten, in front of a unit. An extended one holds the
/// messages itself; before a Query they need a Sync.
void close_forgotten(session_home& home, const session_record& record, server_link& link,
                     bool needs_sync);
/// Brings a link to where the item finds what it would find on a connection of the session's own.
/// `before`: the client's bytes that come first; they are written when something has to be brought,
/// and the answer is true.
bool prepare_item(pin_parts session, server_link& link, const unit_item& item,
                  std::span<const std::byte> before);

}  // namespace pgtorii::core
