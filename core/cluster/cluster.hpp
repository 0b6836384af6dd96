#pragma once

#include "core/cluster/cluster_operations.hpp"
#include "core/cluster/cluster_pools.hpp"
#include "core/cluster/stopping_primary.hpp"
#include "core/cluster/switchover_sessions.hpp"
#include "core/runtime/control/task_group.hpp"
#include "core/session/worker/cluster_context.hpp"
#include "ha/causal/causal_watch_io.hpp"
#include "ha/failover/failover_io.hpp"
#include "ha/monitor/monitor_io.hpp"
#include "ha/recovery/recovery_io.hpp"
#include "ha/watchdog/watchdog_io.hpp"

#include <boost/asio/io_context.hpp>

#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace pgtorii::ha {
class discovery;
}

namespace pgtorii::core {

/// The status that a cluster publishes for the SHOW commands, which read it on any thread.
struct cluster_status {
    node_counters counters;
    pin_board pins;                         ///< The pinned sessions.
    primary_runs runs;                      ///< Counts the restarts and changes of the primary.
    ha::shared_check_statistics checks;     ///< Health check statistics.
    ha::shared_recovery_progress recovery;  ///< The progress of online recovery.
    ha::shared_failover_history failovers;  ///< The failover history.
};

/// Owns the components for a primary and its standbys: the view (a snapshot of the servers'
/// states), monitoring, failover and recovery, the connection pools and the query cache. This is
/// the managed cluster; see also defined_cluster. Control thread only, unless a function is marked
/// otherwise. Each worker has a cluster_context, to which this class posts every change.
class cluster final : public cluster_operations {
public:
    /// The parts of the process that a cluster uses. They outlive it.
    struct process_parts {
        boost::asio::io_context& control;
        runtime::task_group& tasks;  ///< Cancelled at the end of the shutdown.
        const process_services& services;
        ha::watchdog* watchdog;  ///< Null if use_watchdog is off.
        /// Returns when every worker has run what was posted to it before.
        std::function<runtime::awaitable<>()> synchronize_workers;
    };

    /// `discards_status` is the option -D.
    cluster(process_parts process, cluster_status& status, settings_ptr settings,
            login_rules_ptr login, const runtime::tls_contexts& tls, bool discards_status);
    ~cluster() override;

    cluster_pools& pools() { return pools_; }
    /// Creates the next worker's cluster_context, before start().
    cluster_context& add_context(worker_context& home);
    void start();
    bool is_failing_over() const { return failover_->has_unfinished_work(); }
    /// The first step of stopping: ends recovery and failover, which need the watchdog.
    runtime::awaitable<> stop_failover();
    /// For the last pgtorii that stops, between stop_failover() and stop_monitoring().
    runtime::awaitable<> release_slot_copies();
    /// The second step: ends the monitor and the other background connections.
    runtime::awaitable<> stop_monitoring();

    /// Moves sessions off the nodes that `next` lacks, within a time limit, and then calls
    /// `remove`, which must call reconfigure(). Returns a refusal instead if a node cannot be
    /// removed.
    runtime::awaitable<ha::outcome> drain_removed_nodes(const config::settings& next,
                                                        const std::function<void()>& remove);
    /// Applies a reload. The caller passes the settings to the workers, so that each worker updates
    /// its process-wide and its cluster context in one step.
    void reconfigure(settings_ptr settings, login_rules_ptr login);
    /// Passes new TLS contexts to the background connections. The caller passes them to the
    /// workers.
    void use_tls(const runtime::tls_contexts& tls);
    /// Call it every cluster_pools::sweep_period.
    void sweep(clock::time_point now);
    void set_paused(paused_databases names);

    // Returns this process's observations of the servers, for the watchdog.
    ha::cluster_evidence evidence() const { return monitor_->state().evidence(); }
    /// Publishes the monitor's view of the servers, restricted if the watchdog does not permit
    /// writes.
    void publish_view();
    /// Makes causal reads see the writes that the previous holder of the virtual IP has served.
    void cover_other_instance() { causal_watch_->cover_other_instance(*view_); }
    void adopt(const ha::agreed_state& agreed) { failover_->adopt(agreed); }
    /// Carries out an administrator's request in this process, which is the watchdog leader or has
    /// no watchdog.
    runtime::awaitable<ha::outcome> decide_here(ha::proposal wanted);

    // The administrative operations, defined in cluster_administration.cpp and cluster_reports.cpp.
    const ha::cluster_view_ptr& view() const override { return view_; }
    cluster_details details() const override;
    runtime::awaitable<std::optional<std::string>> ask_server(int node, std::string sql) override;
    runtime::awaitable<ha::connection_loan> borrow_connection(int node,
                                                              ha::check_login login) override;
    runtime::awaitable<std::optional<census>> list_sessions() override;
    runtime::awaitable<std::optional<query_report>> report_queries() override;
    void reset_queries() override;
    runtime::awaitable<ha::outcome> barrier() override;
    std::vector<pool_load> pool_loads() const override
    {
        return pools_.links().loads(clock::now(), true);
    }
    const session_stats& figures() const override { return process_.services.figures; }
    std::vector<node_counts> counters() const override { return status_.counters.snapshot(); }
    internal_counts internal_queries(query_purpose why) const override
    {
        return status_.counters.internal(why);
    }
    link_counts count_links() const override { return pools_.links().count_links(); }
    query_cache* cache() const override { return cache_.get(); }
    std::vector<pin_board::pin> pins() const override { return status_.pins.all(); }
    std::vector<ha::check_statistics> check_statistics() const override
    {
        return status_.checks.all();
    }
    std::vector<ha::failover_record> failovers() const override { return status_.failovers.all(); }
    ha::failover_totals failover_totals() const override { return status_.failovers.totals(); }
    runtime::awaitable<ha::outcome> attach(int node) override;
    runtime::awaitable<ha::outcome> detach(int node, bool gracefully) override;
    runtime::awaitable<promotion_result> promote(promotion_request request) override;
    runtime::awaitable<ha::outcome> set_failover_paused(bool is_paused) override;
    ha::outcome serve_alone() override;
    runtime::awaitable<ha::outcome> adopt_slot(int node) override;
    runtime::awaitable<ha::outcome> permit_restart(int node) override;
    runtime::awaitable<ha::outcome> recover(int node) override;
    const paused_databases& paused() const override { return pools_.paused(); }
    void signal_session(std::uint32_t pid, session_signal what) override;

private:
    ha::cluster_view_ptr allowed_view();
    void check_connection_limit(const ha::node_view& node);
    void clear_statistics(int node);
    bool has_connections(int node);
    void log_outage(clock::time_point now);

    runtime::awaitable<> watch_stopping_primary();
    runtime::awaitable<ha::outcome> drain(int node);
    ha::outcome refuses_removal(const std::vector<int>& nodes) const;
    runtime::awaitable<> detach_for_all(int node);  // on all watchdog nodes
    /// Carries out an administrator's request, through the watchdog leader if there is a watchdog.
    runtime::awaitable<ha::outcome> decide(ha::proposal wanted);
    runtime::awaitable<> settle();  // waits until all node states are known and no failover runs
    runtime::awaitable<> wait_for_startup_probes();
    enum class probed_servers : std::uint8_t { responding, configured };
    runtime::awaitable<bool> repeat_probes(probed_servers which, clock::duration limit);
    runtime::awaitable<bool> has_background_work();
    runtime::awaitable<promotion_result> check_promotion(promotion_request request,
                                                         bound_query query);
    runtime::awaitable<std::string> wait_until_left(int node, std::chrono::milliseconds limit);
    runtime::awaitable<> drain_listeners();
    runtime::awaitable<> wait_for_listeners();
    bool publish_to_listeners(const ha::cluster_view_ptr& view);

    process_parts process_;
    cluster_status& status_;
    settings_ptr settings_;
    login_rules_ptr login_;
    cluster_pools pools_;
    role_monitor roles_;
    std::unique_ptr<query_cache> cache_;  // null if memory_cache_enabled is off
    ha::cluster_view_ptr view_;
    std::string logged_outage_;
    std::uint64_t view_count_ = 0;  // numbers the views that the watchdog has restricted
    stopping_primary stopping_;
    bool is_watching_stop_ = false;
    /// The progress of moving the LISTEN connections to the new primary in a switchover.
    enum class listener_move : std::uint8_t { none, due, running };
    listener_move listener_move_ = listener_move::none;
    std::unique_ptr<switchover_sessions> switchover_;
    std::unique_ptr<ha::monitor> monitor_;
    std::unique_ptr<ha::failover> failover_;
    std::unique_ptr<ha::discovery> discovery_;
    std::unique_ptr<ha::recovery> recovery_;
    std::unique_ptr<ha::causal_watch> causal_watch_;
    std::vector<int> checked_limits_;  // by node: the server's connection limit, as last checked
};

}  // namespace pgtorii::core
