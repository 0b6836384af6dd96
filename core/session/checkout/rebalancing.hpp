#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

/// Moves a session from a healthy node to the one that the weights and redirect lists give it, if
/// that node has, or soon has, all that the session may have read. Otherwise schedules another
/// attempt. Requires that no transaction or request is open.
runtime::task<> review_balanced_node(session_state& session);

/// Waits briefly until the standby `to` has all that the session may have read on `from`. Returns
/// false if it has not.
runtime::task<bool> catch_up(client& client, int to, int from);

}  // namespace pgtorii::core
