#pragma once

#include "core/links/server_connection.hpp"
#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

#include <functional>
#include <optional>
#include <string>
#include <string_view>

namespace pgtorii::core {

// Runs internal queries on an idle server connection.

/// Reads the replies to internal messages until all have come, `must_stop` returns true, or the
/// wait is interrupted. In the last two cases the result is a failure, and the connection is
/// broken.
runtime::task<query_result> collect_result(session_state& session, server_connection& server,
                                           interruption ends_at,
                                           std::function<bool()> must_stop = {});

/// Waits for all internal replies, and counts their time.
runtime::task<query_result> finish_internal(session_state& session, server_connection& server,
                                            query_purpose purpose = query_purpose::session_setup);
/// Does the same for messages that can wait for a lock. It passes the client's cancel request on,
/// which stays pending.
runtime::task<query_result> finish_cancelable(session_state& session, server_connection& server);
/// Runs a query and waits for its end.
runtime::task<query_result> run_internal(session_state& session, server_connection& server,
                                         std::string_view sql,
                                         query_purpose purpose = query_purpose::session_setup);
/// Runs a query of a session state check, unless its value has been fetched ahead. Returns
/// nullopt if it fails.
runtime::task<std::optional<std::string>>
run_state_query(session_state& session, server_connection& server, std::string_view sql);

/// Returns true if the server's application_name differs from the client's.
inline bool lacks_application_name(const client& client, const server_connection& server)
{
    return server.status != 'E' && server.application_name != client.application_name();
}
/// Returns the statement that sets the client's application_name.
std::string application_name_sql(const client& client);
/// Sends that statement without waiting, if the connection lacks it. It must precede BEGIN: a
/// rollback would restore another client's name, and the session would adopt that.
void send_application_name(session_state& session, server_connection& server);

// Rebuilds the session's transaction on a connection that lacks it.

/// Returns true if a deferred BEGIN may be sent on `server`. A switchover waits for such a
/// transaction, but none may begin on a former primary.
bool may_begin_on(const cluster_context& cluster, const server_connection& server);

/// Begins the session's transaction on `server` unless it is open there, and replays the
/// transaction's settings that the connection lacks. Returns false if the server rejects any of
/// that.
runtime::task<bool> replay_transaction(session_state& session, server_connection& server);

/// Begins a transaction with the modes of the session's, and fails it with an error that gives
/// `reason` in the server's log. With `keeps_modes`, AND CHAIN will pass the modes on. Returns
/// false if the server has no failed transaction then.
runtime::task<bool> begin_failed_transaction(session_state& session, server_connection& server,
                                             std::string_view reason, bool keeps_modes);
/// Fails the open transaction with such an error, which has no other effect.
runtime::task<bool> provoke_error(session_state& session, server_connection& server,
                                  std::string_view reason);

/// Replays on the primary a read-only transaction that has lost its server. Returns false if that
/// fails, if the transaction is not READ COMMITTED, or if it may have written unnoticed because of
/// DDL.
runtime::task<bool> resume_displaced(session_state& session, server_connection& server);

// Identifies the run (the time between two restarts) of the primary that a connection leads to, for
// resolve_commits.

/// Returns true if the primary's current run must be queried before the next transaction on this
/// connection.
inline bool lacks_primary_run(const client& client, const checkout& checkout,
                              const server_connection& server)
{
    return client.settings->resolve_commits && !server.run && server.status == 'I' &&
           server.node() == checkout.main_node() && !checkout.is_exclusive &&
           client.worker.loop.now() >= server.next_run_query_at;
}

/// Parses the identity of the primary's run (since its last start or promotion) from the result of
/// its query. Returns nullopt if that has failed.
std::optional<primary_run> read_primary_run(session_state& session, const server_connection& server,
                                            const query_result& result);

/// Queries the primary's run and stores it in `server`, or logs why commits cannot be resolved.
/// Returns false if the connection is lost.
runtime::task<bool> query_primary_run(session_state& session, server_connection& server);

}  // namespace pgtorii::core
