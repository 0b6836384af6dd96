#pragma once

#include "core/runtime/control/task_group.hpp"
#include "ha/discovery/reconciler.hpp"
#include "ha/discovery/sources_io.hpp"
#include "ha/monitor/monitor_io.hpp"

#include <string>
#include <vector>

namespace pgtorii::ha {

/// Polls the source of backend_discovery, and gives the monitor its nodes: the backends of the
/// settings, and the discovered ones. The settings never contain the latter. Control thread only.
class discovery {
public:
    struct node_predicates {
        reconciler::node_predicate may_be_primary;
        reconciler::node_predicate has_connections;
    };

    discovery(runtime::executor home, monitor::settings_ptr settings, monitor& servers,
              node_predicates predicates);

    void start();
    runtime::awaitable<void> stop();
    /// Applies reloaded settings here and in the monitor. The caller has drained the nodes that
    /// displaced_by() returns.
    void reconfigure(monitor::settings_ptr settings);
    void use_tls(runtime::tls_context_ptr tls) { tls_ = std::move(tls); }
    /// Closes the connection of backend_discovery_query if it is in this database.
    void leave(std::string_view database) { query_.leave(database); }
    /// Receives each member list that the Patroni client has fetched.
    void on_members(const patroni_answer& answer);

    /// Returns the discovered nodes that a reload with these settings would remove.
    std::vector<int> displaced_by(const config::settings& next) const
    {
        return reconciler_.displaced_by(next);
    }
    /// No node is added or removed while a reload has paused the discovery.
    void set_paused(bool is_paused) { is_paused_ = is_paused; }
    /// Why the last server list was not applied; empty if it was.
    const std::string& failure() const { return failure_; }

private:
    runtime::awaitable<void> poll();
    runtime::awaitable<discovery_answer> run_query();
    /// Applies a server list: adds, drains and removes discovered nodes.
    void take(discovery_answer answer);
    bool adopt_nodes();

    monitor::settings_ptr settings_;
    monitor& servers_;
    node_predicates predicates_;
    runtime::tls_context_ptr tls_;
    reconciler reconciler_;
    std::vector<discovered_node> nodes_;  // as last passed to the monitor
    dns_source dns_;
    query_source query_;
    // The primary's connection generation. The query reconnects when it changes.
    std::uint32_t query_generation_ = 0;
    std::string failure_;
    bool is_paused_ = false;
    runtime::timer wake_;
    runtime::task_group tasks_;
};

}  // namespace pgtorii::ha
