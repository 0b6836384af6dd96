#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

/// Sends the withheld replies to a commit if the synchronous standbys confirm a later commit, and
/// otherwise SQLSTATE 08007. `link` is null if the connection is lost.
runtime::task<> confirm_commit(loss_parts session, server_link* link);

}  // namespace pgtorii::core
