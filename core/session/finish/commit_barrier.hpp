#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

/// Sends the withheld replies to a commit if the synchronous standbys confirm a later commit, and
/// otherwise SQLSTATE 08007. `link` is null if the connection is lost.
runtime::task<> confirm_commit(session_state& session, server_link* link);

}  // namespace pgtorii::core
