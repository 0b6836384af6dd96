#pragma once

#include "config/parameters/settings.hpp"
#include "core/operations.hpp"
#include "core/reloader.hpp"
#include "core/runtime/executor.hpp"
#include "core/runtime/task_group.hpp"
#include "core/signals.hpp"
#include "core/watchdog_acceptor.hpp"
#include "ha/watchdog/watchdog_io.hpp"

#include <boost/asio/io_context.hpp>

#include <functional>
#include <memory>
#include <optional>

namespace pgtorii::core {

/// The process as `pgtorii --witness`: a member of the watchdog that votes, and has neither servers
/// nor clients. One thread. Administrators can ask it for the watchdog, and have it reload and
/// stop; it refuses what needs a server.
class witness final : public operations {
public:
    /// Throws listen_failure if the other members can't reach it.
    witness(settings_ptr settings, const ha::watchdog_config& config, ha::watchdog_board& board,
            startup_files files);

    /// Takes part until a signal ends it. `ready` runs once it does.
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
    runtime::awaitable<ha::outcome> tell_members(ha::member_order what) override;
    runtime::task_group& admin_tasks() override { return admin_tasks_; }

private:
    void on_signal(signal_request request, int signal_number);
    runtime::awaitable<ha::outcome> install(settings_ptr settings,
                                            std::optional<runtime::tls_contexts> tls);
    runtime::awaitable<> tell_repeats();
    runtime::awaitable<> shut_down();

    settings_ptr settings_;
    login_rules_ptr login_;  // null: a witness has no clients
    ha::watchdog_board& board_;
    boost::asio::io_context control_{1};
    reloader reloader_;
    signal_watch signals_;
    runtime::task_group tasks_;
    runtime::task_group admin_tasks_;
    ha::watchdog watchdog_;
    watchdog_acceptor watchdog_acceptor_;
    std::optional<stop_mode> stopping_;
    runtime::tls_contexts tls_;  // only that of wd_ssl
};

}  // namespace pgtorii::core
