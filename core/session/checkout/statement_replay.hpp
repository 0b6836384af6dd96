#pragma once

#include "core/runtime/loop/task.hpp"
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
/// Returns true if `server` lacks `wanted` under `name`. SQL uses the client's own name.
bool lacks_statement(session_record& record, server_connection& server,
                     const prepared_statement& wanted, const std::string& name);
/// Returns true if `server` lacks a statement that the current request names.
bool lacks_statements(session_record& record, const session_work& work, server_connection& server);
/// Returns true if the request reads pg_prepared_statements and a statement is missing. All are
/// then prepared again, so that they appear in the order of their creation.
bool must_replay_all(session_record& record, server_connection& server,
                     const std::vector<prepared_ptr>& wanted, bool are_listed);
/// Returns the SET commands for replaying a statement under the settings of its original Parse.
/// Uses SET LOCAL if the transaction has uncommitted settings, which SET could not restore as such.
settings_switch settings_switch_for(session_state& session, const server_connection& server,
                                    const prepared_statement& wanted);
/// Returns what `server` has after a replay of the statement.
placed_statement placed_by_replay(const session_state& session, const server_connection& server,
                                  const prepared_statement& statement, std::uint64_t shape = 0);
/// Adds the messages that prepare a statement under the client's name for it.
void add_preparation(internal_messages& out, const prepared_statement& wanted,
                     const settings_switch& switching);

/// Prepares a statement on `server` in the middle of a request.
void replay_in_request(session_state& session, server_connection& server,
                       const prepared_statement& wanted);
/// Closes the statements on `server` whose names a Query uses but the session does not know.
void close_stale_names(session_state& session, server_connection& server);
/// Closes the statements that the session has dropped, before a request. The Close messages join an
/// extended request; before a Query they need their own Sync.
void close_dropped_statements(worker_context& worker, const session_record& record,
                              server_connection& server, bool needs_sync);
/// Prepares `server` so that the message behaves as on a dedicated connection.
void prepare_for_message(session_state& session, server_connection& server,
                         const request_message& item);

// Prepares statements on a server connection before a request is sent, and waits for the result.

/// Prepares the statements that a Query names and `server` lacks, and discards the sequence values
/// that the request must not read. Returns false if that fails, as when the table of the statement
/// to run is gone; the client then has PostgreSQL's error.
runtime::task<bool> replay_statements(session_state& session, server_connection& server);
/// Learns the parameter types of the statements that PREPARE has created. Requires that no
/// transaction is open, which an error of the Describe would abort. Always returns true.
runtime::task<bool> describe_sql_statements(session_state& session);
/// Returns true if the client relies on an earlier description of a result, unverified on `server`.
bool must_check_result_type(session_state& session, const request_framing& framing,
                            server_connection& server);
/// Prepares and describes the statements whose result type is unverified. Returns false if that
/// fails or a result type has changed; the client then has the error that PostgreSQL would give.
/// The caller must check whether the connection was lost.
runtime::task<bool> replay_and_describe(session_state& session, server_connection& server);

// PostgreSQL refuses to change a transaction's characteristics after its first query (25001). If
// that query has run elsewhere, the primary must take a snapshot first. Otherwise a transaction
// could become SERIALIZABLE after a read that the primary has never seen.

/// Returns true if the primary needs a snapshot before it runs this text.
bool needs_earlier_snapshot(const session_record& record, const transaction& transaction,
                            const routing::query_facts& text);
/// Sends messages that take the snapshot in the middle of an extended request.
void take_snapshot_in_request(worker_context& worker, server_connection& primary);

// Discards other sessions' values of currval() and lastval(); see sequence_values.

/// Returns true if other sessions' sequence values must be discarded before this query runs. The
/// query might read them, or mix its own with them.
bool must_discard_sequences(session_state& session, server_connection& server,
                            const routing::query_facts_ptr& sent);
/// Returns true if the current request would read such values, or might if DISCARD SEQUENCES
/// failed. The server must then have confirmed DISCARD SEQUENCES before the request is sent.
bool reads_foreign_sequences(session_state& session, const server_connection& server);
/// Sends DISCARD SEQUENCES before the current request if necessary, and returns true then. Inside
/// the request, it would make a statement that must run alone fail (25001). A request whose end has
/// not arrived may still execute what it prepares.
bool discard_sequences_before_request(session_state& session, server_connection& server);
/// Sends DISCARD SEQUENCES in the middle of a request.
void discard_sequences_in_request(worker_context& worker, server_connection& server);
/// Returns true if DISCARD SEQUENCES cannot precede the current Query: see inserted_discard.
bool discards_inside_query(const session_state& session, const server_connection& server);

}  // namespace pgtorii::core
