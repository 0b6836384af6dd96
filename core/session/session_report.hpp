#pragma once

#include "core/session/parts/stage_parts.hpp"
#include "core/state/census.hpp"

namespace pgtorii::core {

/// What others are told of a session: who it is, what it does, and what keeps it on a server.
session_facts facts_of(report_parts session);
}  // namespace pgtorii::core
