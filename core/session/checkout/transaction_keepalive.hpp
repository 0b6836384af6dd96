#pragma once

#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// While a standby or the cache serves a transaction, the primary sees it as idle. PostgreSQL stops
// idle_in_transaction_session_timeout at any message, and starts it again at ReadyForQuery.

/// Stops the primary's timeout with a Flush if a standby's request takes long. Arms a timer.
void suspend_idle_timeout(connection_parts session);

/// Restarts the timeout with a Sync, at a bounded rate, after a request that was served elsewhere.
void restart_idle_timeout(connection_parts session);

}  // namespace pgtorii::core
