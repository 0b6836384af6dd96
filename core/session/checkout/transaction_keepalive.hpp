#pragma once

#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

// While a standby or the cache serves a session, the primary sees it as idle. PostgreSQL stops
// idle_session_timeout and idle_in_transaction_session_timeout at any message, and starts them
// again at ReadyForQuery.

/// Stops the primary's timeout with a Flush if a standby's request takes long. Arms a timer.
void suspend_idle_timeout(session_state& session);

/// Stops a timeout that is too short to outlast the checkout of a standby's connection.
void suspend_short_timeout(session_state& session);

/// Stops the timeout for a deferred BEGIN, because it may be about to expire on an idle connection.
void suspend_session_timeout(session_home& home, const session_record& record,
                             server_link& primary);

/// Restarts the timeout with a Sync, at a bounded rate, after a request that was served elsewhere.
void restart_idle_timeout(session_state& session);

}  // namespace pgtorii::core
