#pragma once

#include "core/session/parts/session_state.hpp"

// Routing rules for statements that share a transaction with others.

namespace pgtorii::core {

/// Adds the routing inputs that apply only in a transaction block: earlier settings, and literals
/// such as 'now'.
void add_transaction_traits(session_state& session, std::string_view sql, bool is_extended,
                            routing::session_traits& traits);

/// Returns why the Bind of a read in a transaction block or a pipeline needs the primary, or
/// read_balanced. `has_end`: the Sync of its request has arrived.
routing::reason bind_route_reason(session_state& session, const request_message& bind,
                                  bool has_end);

}  // namespace pgtorii::core
