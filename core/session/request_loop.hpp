#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

// Runs the requests of a session through the stages.

namespace pgtorii::core {

/// Starts the next work for a client that has logged in, usually a request: a Query, or extended
/// messages up to a Sync, possibly in segments. The stages are read, analyze, route, answer locally
/// or check out, send, relay and finish.
///
/// Returns an empty task if the session must wait for events, or if it sets `is_over`. Any other
/// task returns false if the session is over.
[[nodiscard, gnu::noinline]] runtime::task<bool> begin_work(session_state& session, bool& is_over);
/// Handles the events that have woken an idle session.
[[gnu::noinline]] void take_events(session_state& session, std::uint32_t events);

}  // namespace pgtorii::core
