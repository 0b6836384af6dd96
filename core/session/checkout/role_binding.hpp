#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

/// Records the OIDs of the roles that the session has just set by name. A replay then finds the
/// same roles after ALTER ROLE ... RENAME. Call it outside of transactions.
runtime::task<> bind_roles(session_state& session);

}  // namespace pgtorii::core
