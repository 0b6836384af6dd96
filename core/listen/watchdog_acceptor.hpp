#pragma once

#include "core/listen/listener.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/runtime/control/task_group.hpp"
#include "ha/watchdog/watchdog_config.hpp"
#include "ha/watchdog/watchdog_io.hpp"

#include <vector>

namespace pgtorii::core {

/// Accepts connections of other watchdog nodes, and starts and stops the watchdog. Control thread
/// only.
class watchdog_acceptor {
public:
    /// Throws listen_failure if there is no address to listen on. `watchdog` must outlive this
    /// object.
    watchdog_acceptor(runtime::executor home, const ha::watchdog_config& config,
                      ha::watchdog& watchdog);

    /// Joins the watchdog.
    void open();
    /// Stops listening, and stops the watchdog.
    runtime::awaitable<> stop();

private:
    ha::watchdog& watchdog_;
    std::vector<listening_socket> listeners_;
    runtime::task_group tasks_;
};

}  // namespace pgtorii::core
