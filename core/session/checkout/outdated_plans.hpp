#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

// Discards a connection's cached plans after a new object has hidden one of the same name. Such a
// plan would use other objects than pgtorii's analysis assumes, and than a new session would.

/// Returns true if the plans of an idle connection must be discarded before the current request.
bool must_discard_plans(const session_state& session, server_link& link);
/// Returns false if the connection is lost.
runtime::task<bool> discard_outdated_plans(session_state& session, server_link& link);

}  // namespace pgtorii::core
