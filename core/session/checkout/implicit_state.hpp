#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

// Session pooling with one server, or without load balancing, looks nothing up in the catalog. It
// then cannot know that a trigger or a view has left session state. The catalog is asked only when
// a session has outlived its connection.

namespace pgtorii::core {

/// Ends a session that has just got another connection, unless its database has no such code.
runtime::task<> rule_out_implicit_state(session_state& session, server_link& link);

}  // namespace pgtorii::core
