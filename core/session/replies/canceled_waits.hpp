#pragma once

#include "core/session/parts/session_state.hpp"

#include <cstddef>
#include <span>

// Holds back the success of a commit whose wait for synchronous standbys may have been canceled.
// finish/commit_barrier.hpp then sends either that success or an error.

namespace pgtorii::core {

/// Forwards the client's cancel request for the statement that runs on `link`.
void cancel_statement(session_state& session, server_link& link);

/// Records that a cancel request may hit the commit of the current request.
void note_cancel_sent(session_state& session, const server_link& link);

/// Records that a synchronous commit has been slow, so that its wait for standbys may have been
/// canceled unnoticed. Call it before reading replies.
void note_slow_commit(session_state& session, const server_link& link);

/// Decides whether a reply must be held back until the standbys confirm the commit. `message` may
/// be only its beginning. Returns true if `earlier`, the unsent replies before this one, has been
/// forwarded.
bool inspect_commit_reply(session_state& session, std::span<const std::byte> earlier,
                          std::span<const std::byte> message, const protocol::step& reply);

/// Discards the held replies, and ends the session with SQLSTATE 08007.
void end_unconfirmed(client& client, session_work& work);

}  // namespace pgtorii::core
