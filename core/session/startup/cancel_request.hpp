#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/client.hpp"
#include "protocol/startup.hpp"

namespace pgtorii::core {

/// Passes a cancel request to its session, here or at another instance. Returns when the session
/// has it: a client may send its next statement as soon as this connection closes.
runtime::task<> serve_cancel_request(client& client, const protocol::startup_result& request);

}  // namespace pgtorii::core
