#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/replies/loss.hpp"

#include <chrono>
#include <optional>

namespace pgtorii::core {

// Decides what the loss of a server connection means for the running statement and its transaction.

/// Limits the wait for a server that has closed a connection to show that it is shutting down.
inline constexpr std::chrono::milliseconds node_status_wait{500};
/// Waits briefly, and returns true if the node fails its health check or rejects connections. The
/// error alone is ambiguous, because a shutdown and pg_terminate_backend() send the same one.
runtime::task<bool> is_gone(client& client, checkout& checkout, int node);
/// Like is_gone(), but also waits for a slow probe, because the answer decides whether a request
/// or a session survives. A busy server that shuts down takes long to reject a connection.
runtime::task<bool> is_gone_after_probe(client& client, checkout& checkout, int node);
/// Describes the loss of a connection on which no request of the client is running.
loss_situation loss_between_requests(const session_state& session, bool is_main);

/// Ends the session, and returns true, if `node` is the primary but the session may have state on a
/// former one. Going on without that state would give wrong answers.
bool ends_for_new_primary(session_state& session, int node);
/// Records that the transaction was lost with its server. `unreported` is that node, if the client
/// has not yet received an error.
void lose_transaction(session_state& session, std::optional<int> unreported = {});
/// Closes the lost connection of a transaction whose client waits for no answer. The transaction
/// moves or fails with the next request.
void lose_idle_transaction(session_state& session, server_link& link);
/// Fails the transaction after the client has received an error; a lost one has failed already.
/// Returns false if the outcome is unknown.
runtime::task<bool> ensure_transaction_failed(session_state& session);
/// Fails the transaction after an error from pgtorii, as an error from a server would.
runtime::task<> fail_after_local_error(session_state& session);
/// Returns the current statement if it is alone in its text and only ends a transaction, or null.
const routing::statement_facts* transaction_end_of_query(const session_work& work);
/// Returns the request's only statement, in either protocol, if it ends a transaction without AND
/// CHAIN. Otherwise returns null.
const routing::statement_facts* transaction_end_of_request(const session_work& work);
/// Reports the loss of the request's connection to the client. Returns false if the session is
/// over.
runtime::task<bool> handle_connection_loss(session_state& session, server_link& link);

}  // namespace pgtorii::core
