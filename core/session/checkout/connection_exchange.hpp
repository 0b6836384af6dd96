#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

/// Replaces a connection on which other sessions have defined custom settings. If the session has
/// state there, it keeps the connection and adopts those names. Returns the connection to use, or
/// null if the checkout must find one.
runtime::task<server_link*> avoid_foreign_settings(session_state& session, server_link& link);

}  // namespace pgtorii::core
