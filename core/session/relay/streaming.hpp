#pragma once

#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

// Forwards the remaining messages of a request as they arrive.

/// Nothing more is sent to a server that owes this many replies.
inline constexpr std::size_t ledger_size_max = 50'000;

/// Moves all bytes that can be moved now, in both directions. Returns false if `link` is lost.
bool pump(session_state& session, server_link& link);

}  // namespace pgtorii::core
