#pragma once

// Spares the primary the transactions that only read from a standby. The session checks out the
// primary's connection as for any transaction, but answers BEGIN itself. The transaction is
// replayed there when a statement needs the primary; otherwise its end is answered here, too.

#include "core/links/server_link.hpp"
#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

/// Returns true if the request is a BEGIN that has been answered without sending it to `link`.
bool defer_begin(reply_parts session, server_link& link, const unit& what);

/// Returns true if the request ends the deferred transaction, and has been answered.
bool end_deferred(reply_parts session, const unit& what);

/// Reroutes a local setting of the deferred transaction to the standby that will serve its reads.
void route_deferred_setting(route_parts session, const unit& what, unit_route& route);

}  // namespace pgtorii::core
