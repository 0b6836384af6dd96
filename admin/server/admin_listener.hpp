#pragma once

#include "admin/server/admin_connection.hpp"
#include "core/listen/listener.hpp"
#include "core/runtime/control/task_group.hpp"
#include "core/runtime/log/log.hpp"

#include <functional>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::admin {

/// The listening sockets of PCP or REST. Accepts clients, and starts a task for each. Belongs to
/// the control thread, and must outlive the tasks.
class admin_listener {
public:
    using client = admin_connection_list::entry;

    struct service {
        std::string_view name;  ///< For the log: "PCP", "REST" or "commands".
        runtime::log::origin origin;
        /// Returns the response for a rejected client.
        std::function<std::string()> too_many_clients;
        std::function<runtime::awaitable<>(client&)> serve;  ///< Runs until the connection ends.
        bool is_private = false;  ///< Admits only this process's user and root.
    };

    explicit admin_listener(service what) : service_(std::move(what)) {}

    /// These functions must be called before start(). They log a warning if a socket cannot be
    /// opened.
    void open_unix(const std::string& directory, int port);
    void open_control(const std::string& name);
    void open_tcp(const std::vector<std::string>& hosts, int port);

    /// Accepts clients until `tasks` is stopped.
    void start(runtime::task_group& tasks);

    /// Logs a warning, with the name of the service before it.
    void warn(std::string_view message, std::string_view hint = {}) const;

private:
    void admit(core::arrival arrived, runtime::task_group& tasks);

    service service_;
    std::vector<core::listening_socket> sockets_;
    admin_connection_list connections_;
};

}  // namespace pgtorii::admin
