#pragma once

#include "core/listener.hpp"
#include "core/operations.hpp"
#include "core/runtime/executor.hpp"
#include "core/runtime/task_group.hpp"
#include "ha/consensus/member_message.hpp"
#include "ha/view/refusal.hpp"
#include "ha/watchdog/watchdog_config.hpp"
#include "ha/watchdog/watchdog_io.hpp"

#include <vector>

namespace pgtorii::core {

/// Listens for the other members of the watchdog, for as long as this process is one. Control
/// thread only.
class member_door {
public:
    /// Throws listen_failure if there is no address to listen on. `inside` must outlive this
    /// object.
    member_door(runtime::executor home, const ha::watchdog_config& config, ha::watchdog& inside);

    /// Begins to take part in the watchdog.
    void open();
    /// Ends that. `hands_over`: another member may lead when it returns, as far as there is one.
    runtime::awaitable<> leave(bool hands_over);

private:
    ha::watchdog& inside_;
    std::vector<listening_socket> listeners_;
    runtime::task_group tasks_;
};

/// Begins a new log file, if there is one.
ha::outcome rotate_log_of(const config::settings& settings);

/// Carries out here what an administrator wants of all members.
ha::outcome obey(operations& here, ha::member_order what);

}  // namespace pgtorii::core
