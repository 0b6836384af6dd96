#pragma once

#include "core/listen/watchdog_acceptor.hpp"
#include "core/process/operations.hpp"
#include "core/process/process_context.hpp"
#include "core/process/proxy.hpp"
#include "core/process/signals.hpp"
#include "core/reload/reloader.hpp"

#include <functional>
#include <memory>
#include <optional>

namespace pgtorii::core {

/// The contents of the configuration files.
struct configuration {
    settings_ptr settings;
    login_rules_ptr login;  ///< Null in a witness.
    /// Empty if use_watchdog is off. A reload does not change it.
    std::optional<ha::watchdog_config> watchdog;
};

/// The running program: its configuration, signals, watchdog and shutdown. It serves clients
/// through a `proxy`. Without one it is a witness, which only votes in the watchdog. The thread
/// that creates, runs and destroys it is the control thread.
class process final : public operations {
public:
    /// `serving` is empty for a witness. Throws listen_failure and tls_failure.
    process(configuration first, startup_files files, ha::shared_watchdog_report& watchdog_report,
            const std::optional<proxy::options>& serving);

    /// Call it before run().
    void serve_console_by(proxy::console answer);
    /// Returns after the shutdown. Calls `ready` once clients can connect.
    void run(const std::function<void()>& ready);
    /// After run(): returns true if the destructor would block.
    bool is_held_up() const { return proxy_ && proxy_->is_held_up(); }

    cluster_operations* cluster() const override { return proxy_ ? &proxy_->cluster() : nullptr; }
    database_operations* databases() const override
    {
        return proxy_ ? &proxy_->clusters() : nullptr;
    }
    const settings_ptr& settings() const override { return settings_; }
    const runtime::tls_contexts& tls() const override { return tls_; }
    ha::watchdog_report watchdog() const override { return watchdog_report_.get(); }
    runtime::awaitable<reload_result> reload() override;
    runtime::awaitable<ha::outcome> set_pgbouncer_setting(std::string name,
                                                          std::string value) override
    {
        return reloader_.override_setting(std::move(name), std::move(value));
    }
    const reload_result& last_reload() const override { return reloader_.last(); }
    secret_failures last_secret_check() const override { return reloader_.failures(); }
    config::load_outcome preview_reload() const override { return reloader_.preview(); }
    void stop(stop_mode mode) override;
    ha::outcome rotate_log() override;
    runtime::awaitable<ha::outcome> broadcast_command(ha::cluster_command what) override;
    std::vector<std::string> unresolved_peers() const override;
    ha::availability availability() const override;
    void set_draining(bool is_draining) override;
    void set_impaired(bool is_impaired) override;
    runtime::awaitable<ha::outcome> hand_over(bool waits) override;
    runtime::task_group& admin_tasks() override { return admin_tasks_; }

private:
    using command_reply = std::function<void(ha::outcome)>;

    leader_handover* handover() const { return proxy_ ? proxy_->handover() : nullptr; }
    bool is_immediate_shutdown() const { return shutdown_.mode == stop_mode::immediate; }
    void join_watchdog(ha::watchdog_config config, bool is_witness);
    runtime::awaitable<ha::outcome> decide(ha::proposal wanted);
    void run_command(ha::cluster_command what, const command_reply& done);
    runtime::awaitable<> reload_and_reply(command_reply done);
    runtime::awaitable<ha::outcome> install(settings_ptr settings, login_rules_ptr login,
                                            std::optional<runtime::tls_contexts> tls);
    void on_signal(signal_request request, int signal_number);
    std::shared_ptr<void> defer_resumes();
    void pause_by_signal(bool pauses);
    runtime::awaitable<> report_suppressed_messages();
    runtime::awaitable<> shut_down();

    settings_ptr settings_;
    login_rules_ptr login_;
    runtime::tls_contexts tls_;
    shutdown_request shutdown_;
    boost::asio::io_context control_{1};
    reloader reloader_;
    signal_watch signals_;
    runtime::task_group tasks_;
    runtime::task_group admin_tasks_;
    ha::shared_watchdog_report& watchdog_report_;
    std::unique_ptr<ha::watchdog> watchdog_;  // null if use_watchdog is off
    std::unique_ptr<watchdog_acceptor> watchdog_acceptor_;
    std::unique_ptr<proxy> proxy_;
};

}  // namespace pgtorii::core
