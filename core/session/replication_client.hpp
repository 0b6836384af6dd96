#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/client.hpp"
#include "core/session/parts/lease.hpp"

namespace pgtorii::core {

/// Serves a replication client on the connection of its login, until either side closes.
runtime::task<> serve_replication(client& client, lease& lease);

}  // namespace pgtorii::core
