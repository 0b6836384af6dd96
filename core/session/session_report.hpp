#pragma once

#include "core/session/parts/stage_parts.hpp"
#include "core/statistics/census.hpp"

namespace pgtorii::core {

/// Describes a session for SHOW and REST: its client, its activity, and what keeps it on a server.
session_facts facts_of(report_parts session);
}  // namespace pgtorii::core
