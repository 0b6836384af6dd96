#pragma once

// Starts a deferred transaction on the primary: see local/deferred_begin.hpp.

#include "core/links/server_link.hpp"
#include "core/runtime/task.hpp"
#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

/// Returns true if the transaction is deferred, and no server has run any part of it.
bool is_only_begun(const session_record& record, const transaction& transaction,
                   const lease& lease);

/// Times the pause of a client in a deferred transaction. Returns true once it is too long.
bool has_paused(client& client, const transaction& transaction, unit_at_work& work);

/// Starts the transaction of a client that has paused, so that the primary shows it and applies
/// its timeouts. Returns true, as work between requests does if the session goes on.
runtime::task<bool> begin_after_pause(connection_parts session);

}  // namespace pgtorii::core
