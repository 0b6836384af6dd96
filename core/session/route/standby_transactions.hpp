#pragma once

#include "core/session/parts/session_state.hpp"

#include <optional>
#include <string_view>

// Protects a transaction block that reads on a standby. pgtorii imitates neither the snapshot nor
// the locks of a single server: where one of them would have mattered, the transaction gets 40001.

namespace pgtorii::core {

/// Returns a query whose catalog facts describe the relations that DDL alters, or null.
routing::query_facts_ptr query_for_altered(const client& client, const routing::query_facts& ddl);

/// Adds the routing inputs that depend on other transactions.
void add_standby_traits(session_state& session, const routing::query_facts_ptr& facts,
                        std::string_view sql, routing::session_traits& traits);

/// Records the tables of a statement that is sent to a server, or answered from the query cache,
/// for load_balance_driver_transactions.
void note_tables(session_state& session, const routing::query_facts_ptr& facts, bool is_on_primary);

/// Returns false if conflict_of() would find nothing, whatever the request.
inline bool may_conflict(const session_state& session)
{
    return session.record.tracker.has_standby_snapshot() ||
           (session.work().standby.has_reads() &&
            session.work().standby.may_be_outdated(session.client.catalog().altered_tables));
}
/// Returns the error for an analyzed request or segment that must not run on `server`: its snapshot
/// is on another server, or it uses a table that has been altered since the transaction read it.
std::optional<protocol::pg_error> conflict_of(session_state& session,
                                              const request_framing& framing,
                                              const server_connection& server);
/// Returns true if the request has a conflict, and gives the client that refusal.
bool refuse_conflict(session_state& session, const request_framing& framing,
                     const server_connection& server);

/// Keeps later transactions on the primary if they begin like this one, whose snapshot is on a
/// standby.
void remember_transaction(const client& client, const session_work& work);

/// Rolls back the transaction's part on a standby that it has not used for a while, because its
/// locks hold up replay. A snapshot or a portal keeps it.
void leave_idle_standby(session_state& session);

// Remembers statements that look like reads but that a standby has rejected as writes.

bool is_remembered_write(const client& client, const session_record& record, std::string_view sql);
/// Makes the statement go straight to the primary next time.
void remember_write(const client& client, const session_record& record, std::string_view sql);
/// Calls remember_write() for each statement that is not null.
void remember_writes(const client& client, const session_record& record,
                     const std::vector<prepared_ptr>& statements);

}  // namespace pgtorii::core
