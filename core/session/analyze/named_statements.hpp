#pragma once

#include "core/session/parts/stage_parts.hpp"
#include "protocol/client_messages.hpp"

#include <functional>
#include <string>
#include <string_view>

namespace pgtorii::core {

// What names of prepared statements mean to a session, of the protocol and of SQL.

/// Statements whose `name` is that of a prepared one, which their server must know before: also a
/// second PREPARE, which a server that has the first refuses.
inline bool names_one(routing::statement_kind kind)
{
    return kind == routing::statement_kind::execute || kind == routing::statement_kind::prepare ||
           kind == routing::statement_kind::deallocate;
}
/// The statement that a name means at this place of the unit.
prepared_ptr statement_named(const session_record& record, const unit_at_work& work,
                             std::string_view name);
/// What an EXECUTE or DEALLOCATE means: the facts of the text that made its statement, or null.
routing::query_facts_ptr prepared_facts(const session_record& record,
                                        const routing::query_facts& facts);
/// Whether a message of the extended protocol runs, or prepares, what names statements in SQL.
bool names_statements(const unit_item& item);
using part_visitor = std::function<void(const routing::statement_facts&)>;
/// Calls `look` with what a statement runs: itself, and the prepared statements that it names. A
/// name that isn't known here means nothing on the server either.
void for_each_part(const session_record& record, const unit_at_work& work,
                   const routing::statement_facts& facts, const part_visitor& look, int depth = 0);
/// A statement as the server will have it when it is used now. Under another search_path PostgreSQL
/// reads its text anew, by the settings of that moment: then it is what a Parse would make now. It
/// replaces the old one when the server has done so (note_reading).
prepared_ptr as_read_now(const client& client, session_record& record, prepared_ptr known);
/// The statement that a Parse makes. The same unnamed text again, which is what a driver without
/// named statements sends each time, is the same statement and costs nothing.
prepared_ptr statement_of(const client& client, session_record& record, const lease& lease,
                          const protocol::parse_message& parse);
/// The unit at hand names this statement's own statement in SQL, or lists all: its link must have
/// them before.
void need_statement(const client& client, session_record& record, unit_at_work& work,
                    const routing::statement_facts& facts);
/// Code that the text at hand does not show may run what PREPARE has made. Statements of the
/// protocol are left out: no program names those in SQL, and a driver may have hundreds.
void need_statements_of_sql(const session_record& record, unit_at_work& work);
/// A server reports that the client has changed a setting by which literals are read.
void note_text_setting_changed(session_record& record, const lease& lease);
/// The session has forgotten a name: links that still have a statement under it close that when
/// they are used next.
void close_everywhere(const lease& lease, const std::string& name);
/// A server has run PREPARE.
void note_prepared(const client& client, session_record& record, server_link& link,
                   const std::string& name, std::string_view text);
/// A server has closed a statement of the client.
void note_closed(session_record& record, const lease& lease, const prepared_statement& closed);
/// A server has run DEALLOCATE of a name, or (no name) of all. Another statement may have been sent
/// under the name since: only what is known to have been there is gone.
void forget_statements(session_record& record, const lease& lease, unit_at_work& work,
                       server_link& link, const std::string& name);

/// Any Query ends the unnamed statement and portal, whoever answers it.
inline void end_unnamed(session_record& record, unit_at_work& work)
{
    record.prepared.remove(std::string{});
    work.portals.close({});
}

}  // namespace pgtorii::core
