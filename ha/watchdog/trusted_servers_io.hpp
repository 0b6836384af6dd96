#pragma once

#include "config/parameters/settings.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/runtime/control/task_group.hpp"

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::ha {

/// Checks the network by running trusted_server_command for each host in trusted_servers, every
/// wd_interval. Control thread only.
class trusted_servers {
public:
    using settings_ptr = std::shared_ptr<const config::settings>;
    /// Receives the number of hosts that responded, and the number checked, which is never zero.
    using listener = std::function<void(std::size_t answer_count, std::size_t count)>;

    trusted_servers(runtime::executor home, settings_ptr settings, listener notify)
        : home_(home),
          settings_(std::move(settings)),
          notify_(std::move(notify)),
          wake_(home),
          tasks_(home)
    {
    }

    /// Does nothing if trusted_servers is empty.
    void start();
    void stop() { tasks_.stop(); }
    runtime::awaitable<void> join() { return tasks_.join(); }
    /// Applies reloaded settings from the next round on.
    void reconfigure(settings_ptr settings) { settings_ = std::move(settings); }

private:
    runtime::awaitable<void> watch();
    runtime::awaitable<void> check_host(std::string command);

    runtime::executor home_;
    settings_ptr settings_;
    listener notify_;
    runtime::timer wake_;
    std::size_t pending_count_ = 0;  // commands of this round that are still running
    std::size_t answer_count_ = 0;
    runtime::task_group tasks_;
};

/// Expands trusted_server_command for one host: %h is its name, %% a percent sign, and any other
/// escape is dropped.
std::string trusted_server_command_for(std::string_view command, std::string_view host);

}  // namespace pgtorii::ha
