#pragma once

#include "core/session/parts/internal_messages.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

// Replays missing prepared statements inside the request that needs them.

/// Holds the statements that switch to the settings under which a text was parsed, and back.
struct settings_switch {
    std::vector<std::string> apply;
    std::vector<std::string> restore;
};

/// Returns true for a lone PREPARE or DEALLOCATE, which needs the name but not the content.
inline bool needs_only_name(const routing::query_facts& facts)
{
    return !facts.is_multi() && (facts.first().kind == routing::statement_kind::prepare ||
                                 facts.first().kind == routing::statement_kind::deallocate);
}
/// Returns true if `link` lacks `wanted` under `name`. SQL uses the client's own name.
bool lacks_statement(session_record& record, server_link& link, const prepared_statement& wanted,
                     const std::string& name);
/// Returns true if `link` lacks a statement that the current request names.
bool lacks_statements(session_record& record, const session_work& work, server_link& link);
/// Returns true if the request reads pg_prepared_statements and a statement is missing. All are
/// then prepared again, so that they appear in the order of their creation.
bool must_replay_all(session_record& record, server_link& link,
                     const std::vector<prepared_ptr>& wanted, bool are_listed);
/// Returns the SET commands for replaying a statement under the settings of its original Parse.
/// Uses SET LOCAL if the transaction has uncommitted settings, which SET could not restore as such.
settings_switch settings_switch_for(session_record& record, const transaction& transaction,
                                    const server_link& link, const prepared_statement& wanted);
/// Adds the messages that prepare a statement under the client's name for it.
void add_preparation(internal_messages& out, const prepared_statement& wanted,
                     const settings_switch& switching);

/// Prepares a statement on `link` in the middle of a request.
void replay_in_request(session_state& session, server_link& link, const prepared_statement& wanted);
/// Closes the statements on `link` whose names a Query uses but the session does not know.
void close_stale_names(session_state& session, server_link& link);
/// Closes the statements that the session has dropped, before a request. The Close messages join an
/// extended request; before a Query they need their own Sync.
void close_dropped_statements(session_home& home, const session_record& record, server_link& link,
                              bool needs_sync);
/// Prepares `link` so that the message behaves as on a dedicated connection.
void prepare_for_message(session_state& session, server_link& link, const request_message& item);

}  // namespace pgtorii::core
