#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

/// Begins what comes next for a client that has logged in: mostly its next unit. That is a Query
/// message, or an extended-protocol run up to its Sync, which may come in segments. Each has a way
/// (router, segments), a link that is made ready for it (way_to_link), is sent (sending), and its
/// answer passes on until the link owes nothing (answer).
///
/// An empty task: the session waits for its events, or `is_over`. One that gives false: it is over.
[[nodiscard, gnu::noinline]] runtime::task<bool> begin_work(session_state& session, bool& is_over);
/// The client has sent something, a server has, or the session is wanted for something else.
[[gnu::noinline]] void take_events(session_state& session, std::uint32_t events);

}  // namespace pgtorii::core
