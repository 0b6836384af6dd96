#pragma once

#include "config/parameters/settings.hpp"
#include "core/client_acceptor.hpp"
#include "core/cluster/cluster.hpp"
#include "core/command_line.hpp"
#include "core/leader_handover.hpp"
#include "core/links/cancel_registry.hpp"
#include "core/listener.hpp"
#include "core/operations.hpp"
#include "core/reloader.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/runtime/control/task_group.hpp"
#include "core/runtime/loop/worker.hpp"
#include "core/session/worker/session_home.hpp"
#include "core/signals.hpp"
#include "core/watchdog_acceptor.hpp"
#include "ha/watchdog/watchdog_io.hpp"

#include <boost/asio/io_context.hpp>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

namespace pgtorii::core {

/// What the configuration files say.
struct configuration {
    settings_ptr settings;
    login_rules_ptr login;
    /// Null: no watchdog. A reload changes nothing of it.
    std::shared_ptr<const ha::watchdog_config> watchdog{};
    bool discards_status = false;  ///< The option -D.
};

/// The process: signals, listeners, the workers with their sessions, the watchdog and the cluster.
/// Made, run and destroyed by main's thread, which is the control thread.
class gate final : public operations {
public:
    /// Opens the listening sockets. Throws listen_failure.
    gate(configuration first, cluster_status& status, ha::shared_watchdog_report& watchdogs,
         const local_commands& commands, startup_files files);
    ~gate() override;

    /// Who answers PgBouncer's console, on the control thread. To be called before run().
    using console = std::function<runtime::awaitable<std::string>(console_request)>;
    void serve_console_by(console who) { console_ = std::move(who); }

    /// Serves until a signal ends it. `ready` runs once clients can connect.
    void run(const std::function<void()>& ready);

    /// After run(): a thread is still with a resolver, a directory or PAM, and the destructor would
    /// wait for it.
    bool is_held_up() const
    {
        return !calculations_.is_idle() || !look_ups_.is_idle() || !names_.is_idle();
    }

    cluster_operations* cluster() const override { return cluster_.get(); }
    const settings_ptr& settings() const override { return settings_; }
    const runtime::tls_contexts& tls() const override { return tls_; }
    ha::watchdog_report watchdog() const override { return watchdogs_.get(); }
    runtime::awaitable<reload_result> reload() override { return reloader_.run(); }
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
    static void log(config::message_level level, std::string_view message,
                    std::string_view detail = {}, std::string_view hint = {});

    struct lane {
        explicit lane(int index) : loop(index) {}
        runtime::worker loop;
        // These are made and destroyed on the control thread while the loop does not run.
        std::unique_ptr<cluster_context> cluster;
        std::unique_ptr<session_home> home;
        std::thread thread;
    };

    void open_listeners();
    void start_workers();
    void start_cancel_forwarding();
    runtime::awaitable<> close_listeners();
    runtime::awaitable<> close_unneeded_listeners();
    void on_signal(signal_request request, int signal_number);
    runtime::awaitable<> sweep();
    runtime::awaitable<> finish_startup();
    runtime::awaitable<> finish_failover();
    runtime::awaitable<> finish_sessions();
    runtime::awaitable<> shut_down();
    runtime::awaitable<ha::outcome> install(settings_ptr settings, login_rules_ptr login,
                                            std::optional<runtime::tls_contexts> tls);
    void publish_configuration();
    void join_watchdog(const ha::watchdog_config& config);
    runtime::awaitable<> synchronize_workers();
    runtime::awaitable<> answer_console(console_request asked,
                                        std::function<void(std::string)> deliver);
    std::size_t session_count() const;
    runtime::awaitable<std::size_t> count_sessions(leader_handover::session_test test);
    template <class Function>
    void on_each_home(Function function)
    {
        for (auto& each : lanes_) {
            each->loop.post([home = each->home.get(), function] { function(*home); });
        }
    }

    settings_ptr settings_;
    login_rules_ptr login_;
    runtime::tls_contexts tls_;
    boost::asio::io_context control_{1};
    std::unique_ptr<ha::password_source> passwords_;
    reloader reloader_;
    signal_watch signals_;
    runtime::task_group tasks_;
    runtime::task_group admin_tasks_;
    session_stats figures_;
    cancel_registry cancels_;
    gate_services services_;
    ha::shared_watchdog_report& watchdogs_;
    std::unique_ptr<ha::watchdog> watchdog_;  // null: use_watchdog is off
    std::unique_ptr<watchdog_acceptor> watchdog_acceptor_;
    std::unique_ptr<leader_handover> handover_;
    std::unique_ptr<core::cluster> cluster_;  // outlives the lanes, which hold its connections
    std::unique_ptr<cancel_forwarder> forwarder_;
    console console_;
    std::vector<listening_socket> listeners_;
    std::vector<session_home*> homes_;  // of the lanes
    std::vector<std::unique_ptr<lane>> lanes_;
    std::unique_ptr<client_acceptor> acceptor_;  // on the first worker
    // Behind the lanes: what runs there posts to their workers.
    runtime::side_threads calculations_;
    runtime::side_threads look_ups_;
    runtime::side_threads names_;
    runtime::side_threads analyses_;
    bool is_socket_activated_ = false;
    bool is_starting_ = true;
    bool is_draining_ = false;
    std::optional<stop_mode> stopping_;
    clock::time_point stopping_since_{};  // in the present mode
    std::optional<clock::time_point> failover_wait_end_;
};

}  // namespace pgtorii::core
