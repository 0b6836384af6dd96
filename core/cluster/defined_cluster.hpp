#pragma once

#include "core/cluster/cluster_pools.hpp"
#include "core/cluster/host_list.hpp"

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace pgtorii::core {

/// The cluster of one database_definition: its pools, and hosts that nobody checks. It is created
/// for the first client, and does no periodic work while it has no pool. Control thread only.
///
/// Invariant: a worker gets a definition's settings, addresses and edition in one step. So no
/// connection to new hosts has the database or the catalog of the old ones.
class defined_cluster {
public:
    /// These outlive the cluster.
    struct process_parts {
        boost::asio::io_context& control;
        runtime::task_group& tasks;
        const process_services& services;
        std::function<runtime::awaitable<>()> synchronize_workers;
        const settings_ptr& settings;
        const login_rules_ptr& login;
        const runtime::tls_contexts& tls;
        pin_board& pins;
        std::shared_ptr<shared_budget> budget;
        host_list::address_test is_managed;
        /// Closes the idle connections of all names to a database on these servers. Any thread.
        std::function<void(std::vector<config::server_host>, std::string database)> leave_database;
    };

    /// The process's settings must have this definition.
    defined_cluster(const process_parts& process, std::string name, paused_databases paused);

    cluster_pools& pools() { return pools_; }
    const cluster_pools& pools() const { return pools_; }
    const std::vector<config::server_host>& hosts() const { return hosts_.hosts(); }
    const ha::cluster_view_ptr& view() const { return hosts_.view(); }

    /// Resolves the hosts, makes the cluster known to the workers, and then calls `done`.
    void open(std::function<void()> done);
    /// Applies the process's present configuration, and resolves the hosts again. Returns when that
    /// has been posted to the workers.
    runtime::awaitable<> update();
    /// A pause begins at once. It ends when the hosts have been resolved again, since a host name
    /// may have been pointed at another server.
    void set_paused(paused_databases names);
    void sweep(clock::time_point now);
    runtime::awaitable<> stop();

private:
    runtime::awaitable<> add_contexts();
    runtime::awaitable<> apply(settings_ptr configured, config::database_definition_ptr definition);
    settings_ptr derive_settings(const config::settings& configured,
                                 const config::database_definition_ptr& definition) const;
    runtime::awaitable<> end_pauses();
    void publish();
    void set_open(bool is_open);

    const process_parts& process_;
    const std::string name_;
    node_counters counters_;
    primary_runs runs_;
    settings_ptr configured_;  // the process's settings from which settings_ is derived
    login_rules_ptr login_;    // likewise
    settings_ptr settings_;
    cluster_pools pools_;
    host_list hosts_;
    host_list lookup_hosts_;   // for auth_query
    paused_databases paused_;  // pools_ may have more, until end_pauses() has run
    std::uint32_t edition_ = 0;
    clock::time_point resolved_at_{};
    std::atomic<bool> has_failed_connection_{false};  // since then
    bool has_contexts_ = false;
    bool is_open_ = false;
    bool is_updating_ = false;
    runtime::timer updated_;  // never expires; canceled at the end of an update
    std::vector<std::function<void()>> openers_;
};

}  // namespace pgtorii::core
