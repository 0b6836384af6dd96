#pragma once

#include "core/runtime/control/executor.hpp"
#include "core/runtime/loop/descriptor.hpp"

#include <string_view>
#include <vector>

/// Integration with systemd, or a compatible service manager. Without one, these functions do
/// nothing.
namespace pgtorii::core {

/// Sends a line such as "READY=1". Source: systemd, sd_notify(3).
void notify_service_manager(std::string_view state);

/// Sends keep-alive messages until the task is canceled, if the unit has WatchdogSec. Source:
/// systemd, sd_watchdog_enabled(3).
runtime::awaitable<> send_keep_alives(runtime::executor home);

/// Takes ownership of the listening sockets that the service manager has passed in, and keeps open
/// across restarts. Call it only once. Source: systemd, sd_listen_fds(3).
std::vector<runtime::descriptor> take_inherited_sockets();

}  // namespace pgtorii::core
