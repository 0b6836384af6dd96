#pragma once

#include "core/session/parts/session_state.hpp"
#include "core/statistics/census.hpp"

namespace pgtorii::core {

/// The transient reasons that keep a session on a server. Any other reason names session state.
inline constexpr std::string_view bound_by_transaction = "a transaction";
inline constexpr std::string_view bound_by_statement = "a statement";

/// Describes a session for SHOW and REST: its client, its activity, and what keeps it on a server.
session_facts facts_of(const session_state& session);
}  // namespace pgtorii::core
