#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// After a transaction whose verdict was unknown, its server is asked whether the catalog has
// changed and what names resolve to. That happens before the client hears of the end: whatever it
// does then, or has others do, is judged by the new catalog.

/// Asks, ends the transaction's writes, and sends the ReadyForQuery. `link`: null if it is lost.
runtime::task<> check_catalog(loss_parts session, server_link* link);

}  // namespace pgtorii::core
