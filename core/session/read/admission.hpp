#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

// Keeps buffered requests within request_memory_max. Half of it is for clients that have yet to
// queue for a connection. Beyond that half, a client queues first, and its request stays in the
// socket. The other half is thus held only by requests that can be sent, and no pool waits for
// another.

namespace pgtorii::core {

/// Returns true if the input buffer may not grow to `wanted` bytes before admit_request(). This
/// holds for any growth beyond a worker's buffer, or many waiting clients would fill both halves.
bool must_await_admission(session_state& session, std::size_t wanted);

/// Waits for a pool slot and for memory. The session keeps the slot until the request is served. If
/// it gets none, the request is read nevertheless, because its refusal depends on its content.
runtime::task<> admit_request(session_state& session, std::size_t wanted);

}  // namespace pgtorii::core
