#pragma once

#include "core/cluster/cluster_set.hpp"
#include "core/handover/leader_handover.hpp"
#include "core/links/cancel_registry.hpp"
#include "core/listen/client_acceptor.hpp"
#include "core/listen/listener.hpp"
#include "core/process/process_context.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/runtime/loop/worker_pool.hpp"
#include "core/session/worker/worker_context.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace pgtorii::core {

/// The sockets on which a proxy accepts clients.
struct client_sockets {
    std::vector<listening_socket> all;
    bool are_inherited = false;  ///< The service manager keeps some open across a restart.

    /// Throws listen_failure.
    static client_sockets open(const config::settings& settings);
};

/// The part of the process that serves clients: the listening sockets, the workers with their
/// sessions, and the cluster. A witness has none. Control thread only.
class proxy {
public:
    /// Answers a command of PgBouncer's console.
    using console = std::function<runtime::awaitable<std::string>(console_request)>;

    /// The references outlive the proxy.
    struct options {
        cluster_status& status;
        const local_commands& commands;
        bool discards_status = false;  ///< The option -D.
    };

    proxy(const process_context& process, client_sockets sockets, const options& given);
    ~proxy();

    void serve_console_by(console answer) { console_ = std::move(answer); }
    cluster_set& clusters() const { return *clusters_; }
    core::cluster& cluster() const { return clusters_->managed(); }
    /// Null if use_watchdog is off.
    leader_handover* handover() const { return handover_.get(); }
    std::vector<std::string> unresolved_peers() const;
    ha::availability availability() const;
    void set_draining(bool is_draining);
    /// A shutdown accepts no console client that could end a pause, so the managed cluster resumes.
    /// The servers of a defined name may be half-way through a move: its waiting sessions end.
    void begin_shutdown();

    /// Starts the workers. Call it before the watchdog is started, and start_serving() after.
    void start_workers();
    /// Starts the checks of the servers, and accepts clients.
    void start_serving();

    /// Puts `next` into effect. `commit` replaces the process's configuration, and calls
    /// publish_configuration(). After a refusal, nothing has changed.
    runtime::awaitable<ha::outcome> reconfigure(const config::settings& next,
                                                const std::function<void()>& commit);
    void publish_configuration();

    // The phases of a shutdown, in order.

    /// Hands over the leadership, closes the listening sockets, and ends the sessions.
    runtime::awaitable<> stop_serving();
    /// Ends what needs the watchdog.
    runtime::awaitable<> stop_failover();
    runtime::awaitable<> stop_monitoring();
    /// Call it when the control thread has nothing left to run.
    void join_workers();

    /// Returns true if a thread is still waiting for a resolver, a directory or PAM, so that the
    /// destructor would block.
    bool is_held_up() const
    {
        return !calculations_.is_idle() || !look_ups_.is_idle() || !names_.is_idle();
    }

private:
    struct worker_parts {
        explicit worker_parts(runtime::worker& worker) : loop(worker) {}
        runtime::worker& loop;
        // It is made and destroyed on the control thread while the loop does not run.
        std::unique_ptr<worker_context> home;
    };

    const config::settings& settings() const { return *process_.settings; }
    stop_mode shutdown_mode() const { return *process_.shutdown.mode; }
    void start_cancel_forwarding();
    void destroy_sessions();
    runtime::awaitable<> finish_startup();
    runtime::awaitable<> sweep();
    void post_to_console(console_request asked, std::function<void(std::string)> deliver);
    runtime::awaitable<> answer_console(console_request asked,
                                        std::function<void(std::string)> deliver);
    runtime::awaitable<> close_listeners();
    runtime::awaitable<> close_unneeded_listeners();
    runtime::awaitable<> finish_failover();
    runtime::awaitable<> finish_sessions();
    runtime::awaitable<> terminate_sessions();
    runtime::awaitable<> pause(clock::duration time) const;
    runtime::awaitable<> synchronize_workers();
    std::size_t session_count() const;
    runtime::awaitable<std::size_t> count_sessions(leader_handover::session_test test);
    template <class Function>
    void on_each_worker(Function function)
    {
        for (auto& each : workers_) {
            each->loop.post([home = each->home.get(), function] { function(*home); });
        }
    }

    process_context process_;
    console console_;
    std::unique_ptr<ha::password_source> passwords_;
    session_stats figures_;
    cancel_registry cancels_;
    process_services services_;
    client_sockets sockets_;
    std::unique_ptr<leader_handover> handover_;
    std::unique_ptr<cluster_set> clusters_;  // outlives the workers, which hold its connections
    std::unique_ptr<cancel_forwarder> forwarder_;
    std::vector<worker_context*> homes_;  // of the workers
    runtime::worker_pool pool_;
    std::vector<std::unique_ptr<worker_parts>> workers_;
    std::unique_ptr<client_acceptor> acceptor_;  // on the first worker
    // Declared after the workers, because what runs there posts to them.
    runtime::side_threads calculations_;
    runtime::side_threads look_ups_;
    runtime::side_threads names_;
    runtime::side_threads analyses_;
    bool is_starting_ = true;
    bool is_draining_ = false;
    std::optional<clock::time_point> failover_wait_end_;
};

}  // namespace pgtorii::core
