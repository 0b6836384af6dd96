#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/replies/loss.hpp"
#include "core/session/request/session_work.hpp"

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
void lose_idle_transaction(session_state& session, server_connection& server);
/// Fails the transaction after the client has received an error; a lost one has failed already.
/// Returns false if the outcome is unknown.
runtime::task<bool> ensure_transaction_failed(session_state& session);
/// Fails the transaction after an error from pgtorii, as an error from a server would.
runtime::task<> fail_after_local_error(session_state& session);
/// Returns the request's only statement, in either protocol, if it ends a transaction without AND
/// CHAIN. Otherwise returns null.
const routing::statement_facts* transaction_end_of_request(const session_work& work);
/// Reports the loss of the request's connection to the client. Returns false if the session is
/// over.
runtime::task<bool> handle_connection_loss(session_state& session, server_connection& server);

// A READ COMMITTED transaction that has only read survives the loss of its server. It is displaced
// until move_transaction() begins it again elsewhere.

/// Returns true if all state of the open transaction can be replayed on another server.
bool may_move_transaction(const session_state& session);

/// Closes a connection during a checkout. If state on that connection kept the transaction from
/// moving, the transaction remains unmovable.
void drop_at_checkout(session_state& session, server_connection& server);

/// Records that a transaction that may move has lost its connection to the primary `node`.
void displace_transaction(session_state& session, int node);

// The requests that were sent ahead on a lost connection.

/// Gives up the pipeline's connection, and returns the queued requests that may run again to the
/// client's input. On a standby that is all of them. The pipeline ends if its queue is then empty.
void return_queued_to_input(client& client, session_work& work, server_connection& server);

/// Answers each remaining request of a lost connection with an error, and ends the pipeline.
void fail_queued(session_state& session);

// Ends requests that fail in pgtorii, possibly inside a transaction block. The block fails with
// them, as in PostgreSQL: a COMMIT would otherwise commit it without the failed statement.

/// Ends an unsent request. The client has a refusal, or has received an error.
runtime::task<request_outcome> fail_request(session_state& session, const request_framing& framing);
/// Answers a request that the client has canceled while it waited. Returns `pending` if it has not.
runtime::task<request_outcome> fail_if_canceled(session_state& session,
                                                const request_framing& framing);
/// Ends a request whose next segment (its part for one node) cannot be sent. The client's refusal
/// says why. `is_whole` is that of the segment.
runtime::task<> fail_segment(session_state& session, bool is_whole);

// resolve_commits.

/// The saved state of a connection that was lost during a commit.
struct lost_commit {
    lost_commit(const server_connection& server, clock::time_point lost_at);

    int node;
    protocol::reply_ledger pending_replies;
    /// Identifies the lost primary since its last start or promotion. `seen_at` is the time of the
    /// loss.
    std::optional<primary_run> run;
};

/// Finds the outcome of the current request's commit, within failover_hold_timeout. If it was
/// committed, the request is completed as the lost server would have completed it.
runtime::task<commit_finding> resolve_commit(session_state& session, lost_commit lost);

}  // namespace pgtorii::core
