#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/client.hpp"

namespace pgtorii::core {

/// Serves a client of the PgBouncer-style admin console until it disconnects.
runtime::task<> serve_console(client& client);

}  // namespace pgtorii::core
