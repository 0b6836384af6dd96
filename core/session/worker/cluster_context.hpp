#pragma once

#include "core/cache/query_cache.hpp"
#include "core/catalog/catalog_generations.hpp"
#include "core/commit/primary_runs.hpp"
#include "core/links/link_home.hpp"
#include "core/links/role_monitor.hpp"
#include "core/links/server_connection.hpp"
#include "core/login/user_directory.hpp"
#include "core/session/worker/deferred_checks.hpp"
#include "core/session/worker/worker_context.hpp"
#include "core/settings/accepted_roles.hpp"
#include "core/settings/audited_settings.hpp"
#include "core/statistics/failure_rates.hpp"
#include "core/statistics/node_counters.hpp"
#include "core/statistics/pin_board.hpp"
#include "ha/causal/causal_board.hpp"
#include "routing/rules/repair_memory.hpp"
#include "routing/rules/rules.hpp"
#include "routing/rules/written_table_clock.hpp"

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::core {

class catalog_service;
class notification_hub;
class unfinished_writes;

/// The services of a cluster that the sessions of all workers share. The objects outlive the
/// sessions. The functions may be called on any thread.
struct cluster_services {
    query_cache* cache = nullptr;  ///< Null if memory_cache_enabled is off.
    node_counters& counters;
    catalog_generations& generations;
    /// The last writes of tables and the progress of standbys, for causal reads.
    ha::causal_board& causal;
    /// Recent writes, for disable_load_balance_on_write = dml_adaptive_global.
    routing::written_table_clock& tables;
    /// The sessions that SHOW POOL_PINS lists.
    pin_board& pins;
    /// Numbers the restarts and changes of the primary, for resolve_commits.
    primary_runs& runs;
    user_directory& users;
    /// The SCRAM iteration count of the first verifier that auth_query returned, or zero. Mock
    /// verifiers of unknown users have the same count.
    std::atomic<std::uint32_t>& iteration_count;
    /// Probes a node now, because a connection to it failed or was lost.
    std::function<void(int node)> request_health_check;
    /// Returns whether a health check since `since` has found the server unavailable, or nullopt if
    /// that is not known yet.
    std::function<std::optional<bool>(int node, clock::time_point since)> was_absent =
        [](int, clock::time_point) { return false; };
    /// Reports that the server ended a connection with 57P01 or 57P02.
    std::function<void(int node)> report_shutdown = [](int) {};
    /// The primary has sent SQLSTATE 53100.
    std::function<void(int node)> report_disk_full = [](int) {};
    /// Reports the first connection to a node whose status is `waiting`.
    std::function<void(int node)> report_connected;
    /// Makes all workers return their idle connections to the shared pool.
    std::function<void()> recall_idle;
    /// Closes the idle connections to a database, for a statement that needs exclusive access.
    std::function<void(const std::string& database)> leave_database;
    /// Registers a pool for the periodic check that its role may still log in.
    std::function<void(const std::shared_ptr<pool>&, const role_login&, std::uint32_t oid)>
        watch_role = [](const auto&...) {};
    /// The listening connections. If null, LISTEN pins its session.
    notification_hub* notifications = nullptr;
};

/// One worker's part of a cluster. Used on that worker only; the control thread posts to it. The
/// services are copied to save sessions an indirection.
class cluster_context : public link_home, public cluster_services {
public:
    /// Adds itself to `worker`. Must be destroyed after the sessions of `worker`.
    cluster_context(worker_context& worker, link_pool& shared_links, cluster_services shared,
                    ha::cluster_view_ptr first_view);
    ~cluster_context();

    worker_context& worker() const { return worker_; }

    rules_ptr rules;
    paused_databases paused;
    /// Equal for the clusters of defined names that have the same hosts. Zero for the managed one.
    std::size_t servers_id() const { return servers_id_; }
    /// Returns the settings of a defined name's session, which may have the timeouts of its users.
    const settings_ptr& settings_for(std::string_view login_user, std::string_view server_user);
    /// Returns when a pause has last ended.
    clock::time_point resumed_at() const { return resumed_at_; }
    routing::repair_memory remembered_writes;
    /// What a server reports for a session that has only the tracked settings. A different report
    /// means that a function has changed a setting.
    audited_settings expected_settings_cache;
    accepted_roles roles;
    failure_rates failures;
    core::deferred_checks deferred_checks;

    clock::time_point next_run_warning_at{};  ///< Limits the rate of query_primary_run()'s warning.

    /// Changes whenever the nodes that take reads, their weights or the redirect lists may have
    /// changed.
    std::uint16_t balance_epoch() const { return balance_epoch_; }
    clock::time_point balance_changed_at() const { return balance_changed_at_; }

    catalog_service& catalog() { return *catalog_; }
    unfinished_writes& unfinished() { return *unfinished_; }
    /// After a catalog change, results are cached only from standbys that have replayed it. This
    /// and the next two functions make causal reads treat earlier writes as writes to all tables.
    void require_replay();
    /// Reports that code may have run DDL.
    void note_possible_ddl(database_catalog& catalog,
                           routing::ddl_scope scope = routing::ddl_scope::cluster);
    /// Invalidates the cached results of a database, also in memcached. Empty means all databases.
    void invalidate_results(std::string_view database);

    /// Creates the cluster's notification hub on this worker.
    notification_hub& host_notifications();

    void publish(settings_ptr new_settings);
    void publish(runtime::tls_contexts new_tls) { tls = std::move(new_tls); }
    /// Closes the idle connections to the nodes that reject logins, except `spared_node`.
    void publish(ha::cluster_view_ptr new_view, int spared_node = -1);
    void publish(paused_databases now_paused);
    /// Returns true if a node is known to show all commits that precede a logical timestamp
    /// (`ticket`).
    bool has_replayed(int node, std::uint64_t ticket) const;
    /// Returns true if what has_replayed() has said of a node also holds for this connection to it.
    /// Behind a load balancer, it may reach another server than the one that was sampled.
    bool is_position_known(const server_connection& server) const;
    /// Sends event_causal to the session once, when a standby advances or the cluster's state
    /// changes. The session must test its condition again before it waits.
    void add_causal_waiter(std::uint64_t session);
    /// Wakes the sessions that wait for a standby, after new WAL positions have been read.
    void on_causal_sample();
    void lock_out(const std::vector<lockout_order>& orders);
    /// An empty name means all databases.
    void end_sessions_of(std::string_view database);
    /// Ends the idle sessions that delay a switchover or detach of `node` beyond
    /// client_idle_limit_in_recovery.
    void evict_idle_sessions(int node, node_wait awaited);

private:
    void note_balance_change();

    worker_context& worker_;
    std::size_t servers_id_ = 0;
    std::map<std::pair<std::string, std::string>, settings_ptr> user_settings_;
    clock::time_point resumed_at_ = clock::time_point::min();
    std::uint16_t balance_epoch_ = 0;
    clock::time_point balance_changed_at_{};
    std::vector<std::uint64_t> causal_waiters_;  // sessions that have ended are ignored
    std::unique_ptr<catalog_service> catalog_;
    std::unique_ptr<unfinished_writes> unfinished_;
    std::unique_ptr<notification_hub> hosted_hub_;
};

class catalog_service;

/// Tracks writes that a server may still commit after their connection is gone, since a server
/// notices the loss only when it sends. Only the owning worker may use it, except for count().
///
/// Invariant: results that depend on their tables are not cached until the server process has
/// exited, or another server is the primary. Causal reads treat that moment as a write, and until
/// then treat every write as a write to all tables.
class unfinished_writes {
public:
    unfinished_writes(const link_home& worker, ha::causal_board& causal, catalog_service& catalog)
        : worker_(worker),
          causal_(causal),
          catalog_(catalog)
    {
    }

    /// `writes` is null if no cached result depends on the writes.
    void keep(std::unique_ptr<pending_writes> writes, const server_connection& server);
    /// Asks the servers whether those processes still run. Call it each second while count() > 0.
    void poll();
    std::size_t count() const { return count_.load(std::memory_order_relaxed); }

private:
    struct entry {
        std::unique_ptr<pending_writes> writes;
        std::shared_ptr<pool> of;
        int node;
        std::uint32_t backend_pid;
        bool is_check_running = false;
        int failure_count = 0;
    };
    using place = std::list<entry>::iterator;

    void end(place which);

    const link_home& worker_;
    ha::causal_board& causal_;
    catalog_service& catalog_;
    std::list<entry> entries_;
    std::atomic<std::size_t> count_{0};
};

}  // namespace pgtorii::core
