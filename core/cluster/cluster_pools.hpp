#pragma once

#include "core/cluster/full_pool_log.hpp"
#include "core/runtime/control/task_group.hpp"
#include "core/session/worker/cluster_context.hpp"

#include <boost/asio/io_context.hpp>

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace pgtorii::core {

/// Asks all workers for their sessions or query statistics. Returns nullopt if one does not answer
/// within census_wait_limit. Control thread only.
runtime::awaitable<std::optional<census>> collect_census(boost::asio::io_context& control,
                                                         const process_services& services,
                                                         census_scope scope);

/// Owns what the sessions of one cluster share, whoever watches its servers: the connection pools,
/// the catalog cache, the user lookups, the pause, and a cluster_context for each worker. Control
/// thread only, unless a function is marked otherwise.
class cluster_pools {
public:
    /// These outlive this object.
    struct owner_parts {
        boost::asio::io_context& control;
        runtime::task_group& tasks;
        const process_services& services;
        node_counters& counters;
        pin_board& pins;
        primary_runs& runs;
        std::function<void()> wake_sampler;  ///< See ha::causal_board.
    };
    static constexpr std::chrono::seconds sweep_period{1};

    cluster_pools(owner_parts owner, std::shared_ptr<shared_budget> budget, settings_ptr settings);
    ~cluster_pools();

    link_pool& links() { return links_; }
    const link_pool& links() const { return links_; }
    catalog_generations& catalogs() { return catalogs_; }
    ha::causal_board& causal() { return causal_; }
    user_directory& users() { return users_; }
    const user_directory& users() const { return users_; }
    /// Null before the first context is added.
    notification_hub* notifications() const { return notifications_; }

    /// Returns the services that this object provides. The owner adds those that concern servers.
    cluster_services services();
    /// Takes the context of the next worker. All must be added before the first session.
    void add_context(std::unique_ptr<cluster_context> context);
    /// Call it when the workers have stopped, and their sessions are destroyed.
    void destroy_contexts();
    /// Posts `function` to each worker. Any thread.
    template <class Function>
    void on_each_context(Function function) const
    {
        for (const auto& each : contexts_)
            each->loop.post([context = each.get(), function] { function(*context); });
    }

    /// Applies a reload, but neither to the budget nor to the contexts.
    void reconfigure(settings_ptr settings, const login_rules& login);
    /// Closes ended and expired idle connections, and opens those that min_pool_size requires. Logs
    /// a full pool. Call it every sweep_period.
    void sweep(const ha::cluster_view& view, clock::time_point now);

    // `name` is that of pools (pool_origin::name). An empty one stands for all.
    /// Closes the present server connections as soon as they are idle. Any thread.
    void renew_connections(const std::string& name = {});
    /// Closes the idle connections to a database on the servers. Any thread.
    void leave_database(const std::string& database);
    const paused_databases& paused() const { return paused_; }
    bool is_paused(const std::string& name) const;
    void set_paused(paused_databases names);
    /// Closes the idle connections. Returns false if others remain, or have yet to be closed.
    bool close_unused(const std::string& name);
    void end_sessions(const std::string& name);

private:
    void recall_idle();  // makes the workers return their idle connections to the shared pool
    std::size_t recall_slots(slot_recall wanted, const std::function<void()>& done);
    void open_spare_connections(const ha::cluster_view& view);
    runtime::awaitable<> log_full_pool(pool_load full);

    owner_parts owner_;
    settings_ptr settings_;
    link_pool links_;
    catalog_generations catalogs_;
    ha::causal_board causal_;              // the replay progress of the standbys
    routing::written_table_clock tables_;  // when each table was last written
    user_directory users_;
    std::atomic<std::uint32_t> iteration_count_{0};  // of the servers' SCRAM secrets
    paused_databases paused_;
    full_pool_log full_pools_;
    std::vector<std::unique_ptr<cluster_context>> contexts_;  // by worker
    notification_hub* notifications_ = nullptr;               // owned by the first context
    std::size_t next_opener_ = 0;  // the worker that opens the next spare connection
};

}  // namespace pgtorii::core
