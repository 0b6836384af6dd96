#pragma once

#include "core/session/parts/session_state.hpp"
#include "protocol/client_messages.hpp"

#include <functional>
#include <string>
#include <string_view>

namespace pgtorii::core {

// Tracks what the names of prepared statements mean in a session, in the protocol and in SQL.

/// Returns true if statements of this kind name a prepared statement that the server must have.
/// PREPARE counts, because the server must reject a duplicate.
inline bool names_prepared_statement(routing::statement_kind kind)
{
    return kind == routing::statement_kind::execute || kind == routing::statement_kind::prepare ||
           kind == routing::statement_kind::deallocate;
}
/// Returns the statement that `name` means at this point of the request.
prepared_ptr statement_named(const session_record& record, const session_work& work,
                             std::string_view name);
/// Returns the analysis of the statement that an EXECUTE or DEALLOCATE names, or null.
routing::query_facts_ptr prepared_facts(const session_record& record,
                                        const routing::query_facts& facts);
/// Returns true if the message runs or prepares SQL that names prepared statements.
bool names_statements(const request_message& item);
using statement_visitor = std::function<void(const routing::statement_facts&)>;
/// Calls `visit` with a statement and with the prepared statements that it names. Skips unknown
/// names, which the server does not know either.
void for_each_nested_statement(const session_record& record, const session_work& work,
                               const routing::statement_facts& facts,
                               const statement_visitor& visit, int depth = 0);
/// Returns the statement as the server would use it now. After a change of search_path PostgreSQL
/// parses the text again under the current settings, so the result is that of a new Parse.
/// note_reading() replaces the old statement once the server has done so.
prepared_ptr as_parsed_now(const client& client, session_record& record, prepared_ptr known);
/// Returns the value that `server` has reported for a parameter at login, or else `otherwise`.
std::string_view value_at_login(const server_connection& server, std::string_view name,
                                std::string_view otherwise = {});
/// Returns `recorded`, corrected by the lexical settings that the server has reported, if unknown
/// code may have changed one on which `sql` depends. Unless `are_current`, the reports may describe
/// another point of the request, so a SET of the transaction prevails.
settings_by_name_ptr with_reported_settings(const client& client, const session_record& record,
                                            const checkout& checkout, std::string_view sql,
                                            settings_by_name_ptr recorded, bool are_current);
/// Records the value of a lexical setting that `server` has shown just before the Parse of
/// `statement`.
void note_shown_setting(const server_connection& server, const prepared_statement& statement,
                        std::string_view value);
/// Returns the statement that a Parse creates. Reuses the last unnamed statement if the text is the
/// same, as it often is with drivers that use no named statements.
prepared_ptr statement_of(const client& client, session_record& record, const checkout& checkout,
                          const protocol::parse_message& parse, bool follows_execute = false);
/// Records the prepared statements that this statement names or lists, for replay.
void require_named_statements(const client& client, session_record& record, session_work& work,
                              const routing::statement_facts& facts);
/// Records all statements made by PREPARE for replay, because user code may run them. Omits those
/// made by Parse: no program names them in SQL, and a driver may have hundreds.
void require_sql_prepared_statements(const session_record& record, session_work& work);
/// Records that the client has changed a setting that affects how literals are parsed.
void note_text_setting_changed(session_record& record, const checkout& checkout);
/// Makes each connection that still has the dropped statement `name` close it at its next use.
void close_everywhere(const checkout& checkout, const std::string& name);
/// Applies a Close, and appends CloseComplete to the messages being built for the client.
void close_locally(session_state& session, const request_message& item);
/// Records that a server has run PREPARE, whose `text` it has read under the settings `read_under`.
void note_prepared(const client& client, session_record& record, server_connection& server,
                   const std::string& name, std::string_view text,
                   const settings_by_name_ptr& read_under);
/// Records that a server has closed a statement of the client.
void note_closed(session_record& record, const checkout& checkout,
                 const prepared_statement& closed);
/// Records that a server has run DEALLOCATE, or DEALLOCATE ALL if `name` is empty. Drops only what
/// the server is known to have had, since a new statement may have been sent under the name.
void forget_statements(session_record& record, const checkout& checkout, session_work& work,
                       server_connection& server, const std::string& name);

/// Drops the unnamed statement and portal, as every Query does, even one answered locally.
inline void drop_unnamed_objects(session_record& record, session_work& work)
{
    record.prepared.remove(std::string{});
    work.portals.close({});
}

}  // namespace pgtorii::core
