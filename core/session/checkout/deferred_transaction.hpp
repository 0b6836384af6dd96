#pragma once

// Starts on the primary a deferred transaction, whose BEGIN pgtorii has answered itself.

#include "core/links/server_link.hpp"
#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

/// Returns true if the transaction is deferred, and no server has run any part of it.
bool is_unstarted_transaction(const session_state& session);

/// Returns true if the BEGIN of a deferred transaction has already been sent to the primary.
bool has_sent_begin(const server_link& primary);

/// Returns true once the transaction is too old to stay deferred; until then, keeps a timer armed.
/// The limit bounds the delay of now() and of the server's timeouts.
bool has_deferral_expired(session_state& session);

/// Sends BEGIN without waiting if the deferral expires while a standby runs a request, so that
/// idle_session_timeout does not apply. The transaction's settings follow after the request.
void begin_during_read(session_state& session);

/// Sends BEGIN to the primary once it may be deferred no longer. Always returns true: the session
/// continues.
runtime::task<bool> begin_between_requests(session_state& session);

}  // namespace pgtorii::core
