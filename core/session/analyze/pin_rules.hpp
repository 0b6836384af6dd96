#pragma once

#include "core/session/parts/stage_parts.hpp"
#include "routing/verdict.hpp"

namespace pgtorii::core {

// What statements may leave on a link beyond what the records hold: it pins the session there, or
// hides the link from others.

using pin_end = pinning::pin_end;

/// Binds the session to its links. Noted when something is sent, since even a statement that fails
/// may leave its lock.
void pin(pin_parts session, const char* why, pin_end until = pin_end::discard,
         std::uint8_t traces = pinning::anything);
/// What ends a pin for code that nobody knows.
pin_end end_of_unknown(const client& client);
/// What has run may have been a statement that isn't known: the tracker has found that out.
void note_hidden_pin(pin_parts session);
/// What the verdict of something that goes to this link leaves in doubt, and the pins for that.
void note_verdict(pin_parts session, server_link& link, const routing::verdict& found);
/// What a statement that goes to this link tells there, or may end.
void note_names_told(pin_parts session, server_link& link, const routing::statement_facts& facts);
/// The transaction has ended on this link, which has told `status`. True: the client's
/// ReadyForQuery has to wait for check_catalog().
bool close_verdicts(pin_parts session, server_link& link, char status);
/// One of the session's servers may have settings that no record holds.
bool is_in_doubt(const lease& lease, const doubts& doubts);
/// Where links are shared, the primary is asked between transactions as soon as the client
/// pauses.
bool may_check_primary(const session_record& record, const transaction& transaction,
                       const lease& lease);
/// The names on the link under which other sessions have statements that a text of this one means,
/// or may mean, or it lists them all.
std::vector<std::string> foreign_statements(const session_record& record, const lease& lease,
                                            const unit_at_work& work, const server_link& link,
                                            const routing::query_facts& facts);

/// Pins the session for state that a completed statement has left on this server only.
/// `is_made`: a LISTEN or LOAD has taken effect.
void pin_for_completed(pin_parts session, const server_link& link,
                       const routing::statement_facts& facts, bool is_made);

}  // namespace pgtorii::core
