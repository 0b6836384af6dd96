#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/checkout.hpp"
#include "core/session/parts/client.hpp"

namespace pgtorii::core {

/// Serves a replication client on the connection of its login, until either side closes.
runtime::task<> serve_replication(client& client, checkout& checkout);

}  // namespace pgtorii::core
