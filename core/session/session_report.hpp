#pragma once

#include "core/session/parts/session_state.hpp"
#include "core/state/census.hpp"

namespace pgtorii::core {

/// What others are told of a session: who it is, what it does, and what keeps it on a server.
session_facts facts_of(const session_state& session);
}  // namespace pgtorii::core
