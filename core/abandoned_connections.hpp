#pragma once

#include "core/operations.hpp"

namespace pgtorii::core {

/// Frees the server connections that clients leave behind when they move to another watchdog node.
/// A node closes its pooled connections when it loses the virtual IP. With
/// wd_terminate_lost_connections, the leader terminates those of a lost host: the servers would
/// keep them, with their locks, until TCP gives up.
///
/// Runs on the control thread until it is canceled.
runtime::awaitable<> release_abandoned_connections(operations& process);

}  // namespace pgtorii::core
