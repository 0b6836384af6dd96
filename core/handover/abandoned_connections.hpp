#pragma once

#include "config/parameters/settings.hpp"
#include "core/cluster/cluster_operations.hpp"
#include "core/cluster/database_operations.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "ha/watchdog/watchdog_report.hpp"

#include <memory>

namespace pgtorii::core {

/// The parts of the process that release_abandoned_connections() uses. They outlive it.
struct sweep_context {
    runtime::executor home;
    const std::shared_ptr<const config::settings>& settings;
    const runtime::tls_contexts& tls;
    const ha::shared_watchdog_report& report;
    cluster_operations& cluster;
    database_operations& databases;
};

/// Frees the server connections that clients leave behind when they move to another watchdog node.
/// A node closes its pooled connections when it loses the virtual IP. With
/// wd_terminate_lost_connections, the leader terminates those of a lost host: the servers would
/// keep them, with their locks, until TCP gives up.
///
/// Runs on the control thread until it is canceled.
runtime::awaitable<> release_abandoned_connections(sweep_context process);

}  // namespace pgtorii::core
