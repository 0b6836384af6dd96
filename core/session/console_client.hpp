#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/client.hpp"

namespace pgtorii::core {

/// Serves one who has logged in to PgBouncer's console, until he leaves.
runtime::task<> serve_console(client& asker);

}  // namespace pgtorii::core
