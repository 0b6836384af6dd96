#pragma once

#include "core/session/parts/session_state.hpp"
#include "core/session/replies/loss.hpp"
#include "protocol/byte_reader.hpp"

#include <cstddef>
#include <span>

// Forwards replies to the client, unless request/held_replies.hpp has a reason to hold them.

namespace pgtorii::core {

/// Sends the replies that no reason holds any more.
inline void flush_held_replies(client& client, session_work& work)
{
    work.held.flush([&](std::span<const std::byte> held) { client.send(held); });
}

/// Ends the hold for a retry, if the request could still be retried.
inline void forbid_retry(client& client, session_work& work)
{
    if (!work.retry_buffer.can_retry()) return;
    work.retry_buffer.forbid_retry();
    flush_held_replies(client, work);
}

/// Adds replies to the held ones, or drops them if the client will never receive them.
void hold_replies(client& client, session_work& work, std::string_view replies);

/// Sends replies to the client, or holds them.
inline void pass(session_state& session, std::span<const std::byte> replies)
{
    session.cached_reads.record(replies);
    if (session.work().held.holds_all())
        hold_replies(session.client, session.work(), protocol::as_text(replies));
    else
        session.client.send(replies);
}

// A request with a mark, the transaction ID query of resolve_commits, gets its results before the
// server commits. They are held, as they would be in the server's output buffer, so that the client
// does not take them for an acknowledgment.

/// Holds or forwards a reply that has been applied to the session. `message` is only the beginning
/// of a long reply. Returns true if the client receives the reply, including its remainder.
bool take_marked_reply(session_state& session, server_connection& server,
                       std::span<const std::byte> message, const protocol::step& reply,
                       bool is_for_client);
/// Sends the held results before an error, without the CommandComplete that it replaces.
void send_marked_results(client& client, session_work& work);
/// Drops the held results of a request that is given up.
void drop_marked_results(session_work& work);

/// Returns the statement of the Execute that `reply` answers, the first of its Query, or null.
const routing::statement_facts* statement_answered_by(session_work& work,
                                                      const protocol::step& reply);

/// Gives the client an error in place of the reply that is being handled.
inline void replace_reply(client& client, session_work& work, const protocol::pg_error& error)
{
    work.held.substitute(protocol::message_buffer{}.error_response(error).bytes());
    client.note_error(error.sqlstate);
}

/// Returns the error for a transaction that was lost with this node, or whose BEGIN was refused.
inline protocol::pg_error take_loss_error(client& client, int node)
{
    return client.has_refusal() ? client.take_refusal() : rolled_back_error(node);
}

/// Replaces the current reply by the error that the transaction was lost with this node.
inline void report_rollback(client& client, session_work& work, int node)
{
    replace_reply(client, work, take_loss_error(client, node));
}

// Holds back the success of a commit whose wait for synchronous standbys may have been canceled.
// confirm_commit() then sends either that success or an error.

/// Forwards the client's cancel request for the statement that runs on `server`.
void cancel_statement(session_state& session, server_connection& server);

/// Records that a cancel request may hit the commit of the current request.
void note_cancel_sent(session_state& session, const server_connection& server);

/// Records that a synchronous commit has been slow, so that its wait for standbys may have been
/// canceled unnoticed. Call it before reading replies.
void note_slow_commit(session_state& session, const server_connection& server);

/// Decides whether a reply must be held back until the standbys confirm the commit. `message` may
/// be only its beginning. Returns true if `earlier`, the unsent replies before this one, has been
/// forwarded.
bool inspect_commit_reply(session_state& session, std::span<const std::byte> earlier,
                          std::span<const std::byte> message, const protocol::step& reply);

/// Discards the held replies, and ends the session with SQLSTATE 08007.
void end_unconfirmed(client& client, session_work& work);

}  // namespace pgtorii::core
