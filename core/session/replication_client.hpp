#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/client.hpp"
#include "core/session/parts/lease.hpp"

namespace pgtorii::core {

/// Serves one who replicates, on the link of his login, until one side ends.
runtime::task<> serve_replication(client& who, lease& links);

}  // namespace pgtorii::core
