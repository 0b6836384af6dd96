#pragma once

#include "config/parameters/settings.hpp"
#include "core/base/clock.hpp"
#include "core/login/login_rules.hpp"
#include "core/options/command_line.hpp"
#include "core/runtime/control/task_group.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "ha/watchdog/watchdog_io.hpp"

#include <boost/asio/io_context.hpp>

#include <memory>
#include <optional>

namespace pgtorii::core {

/// The hardest shutdown that has been requested.
struct shutdown_request {
    std::optional<stop_mode> mode;
    clock::time_point since{};  ///< When that mode was requested.
};

/// What the process owns and its proxy uses. All of it outlives the proxy.
struct process_context {
    boost::asio::io_context& control;
    runtime::task_group& tasks;        ///< Canceled at the end of the shutdown.
    runtime::task_group& admin_tasks;  ///< Canceled when the last client has left.
    const std::shared_ptr<const config::settings>& settings;
    const login_rules_ptr& login;
    const runtime::tls_contexts& tls;
    const shutdown_request& shutdown;
    ha::watchdog* watchdog;  ///< Null if use_watchdog is off.
    ha::shared_watchdog_report& watchdog_report;
};

}  // namespace pgtorii::core
