#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

/// Ends the pipeline of a session that is over. The writes of a client that is gone run to their
/// end. The connection is closed if requests remain queued.
runtime::task<> abandon_pipeline(session_state& session);

}  // namespace pgtorii::core
