#pragma once

#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// The client's messages of a unit that is not over.

/// While a server owes so many replies nothing more is sent to it.
inline constexpr std::size_t ledger_size_max = 50'000;

/// Moves what can be moved between the client and `link` now, in both directions. False: the link
/// is lost.
bool pump(connection_parts session, server_link& link);

}  // namespace pgtorii::core
