#pragma once

#include "config/parameters/settings.hpp"
#include "core/cache/query_cache.hpp"
#include "core/catalog/catalog_generations.hpp"
#include "core/client_acceptor.hpp"
#include "core/command_line.hpp"
#include "core/links/cancel_registry.hpp"
#include "core/links/link_pool.hpp"
#include "core/listener.hpp"
#include "core/operations.hpp"
#include "core/runtime/executor.hpp"
#include "core/runtime/task_group.hpp"
#include "core/runtime/worker.hpp"
#include "core/session/worker/cluster_context.hpp"
#include "core/signals.hpp"
#include "core/state/node_counters.hpp"
#include "core/watchdog_acceptor.hpp"
#include "ha/causal/causal_board.hpp"
#include "ha/causal/causal_watch_io.hpp"
#include "ha/failover/failover_io.hpp"
#include "ha/monitor/monitor_io.hpp"
#include "ha/recovery/recovery_io.hpp"
#include "ha/view/cluster_view.hpp"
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

/// The whole process: the control context (monitor, signals), the workers with their doors and
/// sessions, and what they share. Made, run and destroyed by main's thread, which is the control
/// thread.
class gate final : public operations {
public:
    using loader = std::function<configuration(const configuration& running)>;

    /// Opens the listening sockets. Throws listen_failure. `load_again` reads the files at a
    /// reload: what there is something wrong with stays as it runs (and it has said what).
    gate(configuration first, node_counters& counters, pin_board& pins, ha::check_board& checks,
         ha::recovery_board& recovery, ha::failover_board& failovers, ha::watchdog_board& watchdogs,
         const local_commands& commands, loader load_again);
    ~gate() override;

    /// Who answers PgBouncer's console, on the control thread. To be called before run().
    using console = std::function<runtime::awaitable<std::string>(console_question)>;
    void serve_console_by(console who) { console_ = std::move(who); }

    /// Serves until a signal ends it. `ready` runs once clients can connect.
    void run(const std::function<void()>& ready);

    /// After run(): a thread is still with a resolver, a directory or PAM, and the destructor would
    /// wait for it.
    bool is_held_up() const
    {
        return !calculations_.is_idle() || !look_ups_.is_idle() || !names_.is_idle();
    }

    const ha::cluster_view_ptr& view() const override { return view_; }
    const settings_ptr& settings() const override { return settings_; }
    const runtime::tls_contexts& tls() const override { return tls_; }
    runtime::awaitable<std::optional<census>> take_census() override;
    const figures_board& figures() const override { return figures_; }
    std::vector<node_counts> counters() const override { return shared_.counters.snapshot(); }
    query_cache* cache() const override { return cache_.get(); }
    link_counts count_links() const override { return pool_.count_links(); }
    std::vector<pin_board::pin> pins() const override { return shared_.pins.all(); }
    std::vector<ha::check_statistics> check_statistics() const override { return checks_.all(); }
    std::vector<ha::failover_record> failovers() const override { return failovers_.all(); }
    ha::failover_totals failover_totals() const override { return failovers_.totals(); }
    ha::watchdog_report watchdog() const override { return watchdogs_.get(); }
    runtime::awaitable<ha::outcome> attach(int node) override;
    runtime::awaitable<ha::outcome> detach(int node, bool gracefully) override;
    void pause(const std::string& database) override;
    runtime::awaitable<bool> wait_until_unused(std::string database,
                                               std::function<bool()> is_wanted) override;
    void resume(const std::string& database) override;
    const paused_databases& paused() const override { return paused_; }
    void reconnect(const std::string& database) override;
    void end_sessions(const std::string& database) override;
    void reload() override;
    void stop(stop_mode mode) override;
    ha::outcome rotate_log() override;
    runtime::awaitable<ha::outcome> tell_members(ha::member_order what) override;
    runtime::awaitable<ha::outcome> recover(int node) override;
    runtime::awaitable<ha::outcome> promote(int node,
                                            std::chrono::milliseconds until_left) override;
    runtime::task_group& admin_tasks() override { return admin_tasks_; }

private:
    /// How often it is looked whether sessions have ended.
    static constexpr std::chrono::milliseconds smart_look_period{50};
    /// Of a promotion that another member of the watchdog has asked for, and can't wait.
    static constexpr std::chrono::milliseconds hasty_limit{10'000};

    static void log(config::message_level level, std::string_view message,
                    std::string_view detail = {}, std::string_view hint = {});

    struct lane {
        explicit lane(int index) : loop(index) {}
        runtime::worker loop;
        // Both are made and destroyed on the control thread while the loop does not run.
        std::unique_ptr<cluster_context> cluster;
        std::unique_ptr<session_home> home;
        std::unique_ptr<client_door> door;
        std::thread thread;
    };

    void open_listeners();
    void start_workers();
    runtime::awaitable<> close_doors();
    void on_signal(signal_request request, int signal_number);
    runtime::awaitable<> sweep();
    runtime::awaitable<> finish_sessions();
    runtime::awaitable<> shut_down();
    runtime::awaitable<> reload_tls();
    void tell_of_reload();
    runtime::awaitable<> settle();
    runtime::awaitable<std::string> wait_until_left(int node, std::chrono::milliseconds limit);
    void publish(ha::cluster_view_ptr view);
    ha::cluster_view_ptr allowed_view();
    void join_watchdog(const ha::watchdog_config& config);
    runtime::awaitable<> synchronize_workers();
    runtime::awaitable<ha::outcome> drain(int node);
    runtime::awaitable<> detach_for_all(int node);
    runtime::awaitable<ha::outcome> decide(ha::proposal wanted);
    runtime::awaitable<ha::outcome> decide_here(ha::proposal wanted);
    void check_budget(const ha::node_view& node);
    void open_missing_links();
    runtime::awaitable<> answer_console(console_question asked,
                                        std::function<void(std::string)> deliver);
    void publish_paused(std::set<std::string> names);
    bool is_paused(const std::string& database) const
    {
        return paused_ && (paused_->contains(std::string{}) || paused_->contains(database));
    }
    std::size_t session_count() const;
    template <class Function>
    void on_each_context(Function function)
    {
        for (auto& each : lanes_) {
            each->loop.post([home = each->cluster.get(), function] { function(*home); });
        }
    }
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
    settings_ptr tls_settings_;  // by which it was made
    std::uint64_t tls_reload_count_ = 0;
    loader load_again_;
    boost::asio::io_context control_{1};
    signal_watch signals_;
    runtime::task_group tasks_;
    runtime::task_group admin_tasks_;
    link_pool pool_;
    figures_board figures_;
    cancel_registry cancels_;
    catalog_generations generations_;
    ha::causal_board causal_;
    routing::written_table_clock tables_;
    user_directory users_;
    std::unique_ptr<query_cache> cache_;  // null: it is off
    std::atomic<std::uint32_t> iteration_count_{0};
    gate_services services_;
    cluster_services shared_;
    ha::check_board& checks_;
    ha::failover_board& failovers_;
    ha::watchdog_board& watchdogs_;
    ha::cluster_view_ptr view_;
    std::uint64_t view_count_ = 0;  // that the watchdog has had a say in
    paused_databases paused_;
    console console_;
    std::vector<listening_socket> listeners_;
    std::vector<session_home*> homes_;  // of the lanes
    std::vector<std::unique_ptr<lane>> lanes_;
    // Behind the lanes: what runs there posts to their workers.
    runtime::side_threads calculations_;
    runtime::side_threads look_ups_;
    runtime::side_threads names_;
    std::unique_ptr<ha::monitor> monitor_;
    std::unique_ptr<ha::failover> failover_;
    std::unique_ptr<ha::recovery> recovery_;
    std::unique_ptr<ha::watchdog> watchdog_;  // null: use_watchdog is off
    std::unique_ptr<member_door> members_;
    std::unique_ptr<ha::causal_watch> causal_watch_;
    std::optional<stop_mode> stopping_;
    std::vector<int> checked_counts_;  // by node: its connection_count_max, as last checked
    std::size_t next_opener_ = 0;      // the worker that makes the next link in advance
};

}  // namespace pgtorii::core
