#pragma once

#include "config/parameters/settings.hpp"
#include "core/operations.hpp"
#include "core/reloader.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/runtime/control/task_group.hpp"
#include "core/signals.hpp"
#include "core/watchdog_acceptor.hpp"
#include "ha/watchdog/watchdog_io.hpp"

#include <boost/asio/io_context.hpp>

#include <functional>
#include <memory>
#include <optional>

namespace pgtorii::core {

/// The process of `pgtorii --witness`: a watchdog node that votes, but has neither servers nor
/// clients. Single-threaded. It supports the commands for watchdog status, reload and stop, and
/// rejects those that need a server.
class witness final : public operations {
public:
    /// Throws listen_failure if it cannot listen for the other watchdog nodes.
    witness(settings_ptr settings, const ha::watchdog_config& config,
            ha::shared_watchdog_report& board, startup_files files);

    /// Runs until the process is stopped. Calls `ready` once the watchdog has started.
    void run(const std::function<void()>& ready);

    cluster_operations* cluster() const override { return nullptr; }
    const settings_ptr& settings() const override { return settings_; }
    const runtime::tls_contexts& tls() const override { return tls_; }
    ha::watchdog_report watchdog() const override { return board_.get(); }
    runtime::awaitable<reload_result> reload() override { return reloader_.run(); }
    const reload_result& last_reload() const override { return reloader_.last(); }
    secret_failures last_secret_check() const override { return reloader_.failures(); }
    config::load_outcome preview_reload() const override { return reloader_.preview(); }
    void stop(stop_mode mode) override;
    ha::outcome rotate_log() override;
    runtime::awaitable<ha::outcome> broadcast_command(ha::cluster_command what) override;
    runtime::task_group& admin_tasks() override { return admin_tasks_; }

private:
    void on_signal(signal_request request, int signal_number);
    /// Applies reloaded settings and TLS contexts.
    runtime::awaitable<ha::outcome> install(settings_ptr settings,
                                            std::optional<runtime::tls_contexts> tls);
    // Periodically logs how many repeated messages were suppressed.
    runtime::awaitable<> tell_repeats();
    runtime::awaitable<> shut_down();

    settings_ptr settings_;
    login_rules_ptr login_;  // null: a witness has no clients
    ha::shared_watchdog_report& board_;
    boost::asio::io_context control_{1};
    reloader reloader_;
    signal_watch signals_;
    runtime::task_group tasks_;
    runtime::task_group admin_tasks_;
    ha::watchdog watchdog_;
    watchdog_acceptor watchdog_acceptor_;
    std::optional<stop_mode> stopping_;
    runtime::tls_contexts tls_;  // only the contexts for wd_ssl
};

}  // namespace pgtorii::core
