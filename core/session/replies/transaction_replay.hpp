#pragma once

#include "core/links/server_link.hpp"
#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

/// Returns true if a deferred BEGIN may be sent on `link`. A switchover waits for such a
/// transaction, but none may begin on a former primary.
bool may_begin_on(const cluster_context& cluster, const server_link& link);

/// Begins the session's transaction on `link` unless it is open there, and replays the
/// transaction's settings that the connection lacks. Returns false if the server rejects any of
/// that.
runtime::task<bool> replay_transaction(session_state& session, server_link& link);

/// Begins a transaction with the modes of the session's, and fails it with an error that gives
/// `reason` in the server's log. Returns false if the server has no failed transaction then.
runtime::task<bool> begin_failed_transaction(session_state& session, server_link& link,
                                             std::string_view reason);
/// Fails the open transaction with such an error, which has no other effect.
runtime::task<bool> provoke_error(session_state& session, server_link& link,
                                  std::string_view reason);

/// Replays on the primary a read-only transaction that has lost its server. Returns false if that
/// fails, if the transaction is not READ COMMITTED, or if it may have written unnoticed because of
/// DDL.
runtime::task<bool> resume_displaced(session_state& session, server_link& link);

}  // namespace pgtorii::core
