#pragma once

#include "core/cache/query_cache.hpp"
#include "core/cluster/bound_sessions.hpp"
#include "core/links/link_pool.hpp"
#include "core/login/login_rules.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/session/worker/hosted_session.hpp"
#include "core/statistics/census.hpp"
#include "core/statistics/node_counters.hpp"
#include "core/statistics/pin_board.hpp"
#include "core/statistics/session_stats.hpp"
#include "ha/client/connection_loan.hpp"
#include "ha/monitor/check_statistics.hpp"
#include "ha/record/cluster_record.hpp"
#include "ha/view/cluster_view.hpp"
#include "ha/view/evidence.hpp"
#include "ha/view/failover_history.hpp"
#include "ha/view/refusal.hpp"

#include <chrono>
#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace pgtorii::core {

/// Information about the servers that the cluster view does not contain.
struct cluster_details {
    ha::cluster_evidence seen{};  ///< What this process has observed.
    ha::cluster_record record{};  ///< The recorded primary and node states.
    login_rules_ptr login{};
    std::vector<int> lookup_nodes{};  ///< Where users are looked up, in the order of the attempts.
    bool has_lookup_connection = false;
    std::string discovery_failure{};  ///< Empty if backend_discovery works, or is off.
};

struct promotion_request {
    std::optional<int> node{};  ///< If unset, the best standby is chosen.
    bool is_graceful = false;   ///< Open transactions get recovery_timeout instead of ten seconds.
    bool terminates = false;    ///< Terminates the sessions that block a switchover.
    bool is_dry_run = false;
    bool is_switchover_only = false;  ///< Refuses a promotion that could lose commits.
};

struct promotion_result {
    ha::outcome refused{};
    std::string warning{};  ///< What was lost, if the promotion has overridden a safeguard.
    int old_primary = -1;
    int candidate = -1;
    bound_list bound{};  ///< Blocking or terminated sessions; in a dry run, also open transactions.
};

/// The administrative operations on a cluster, for PCP, REST and the console. Control thread only.
/// A function returns at once unless it is an awaitable.
class cluster_operations {
public:
    virtual ~cluster_operations() = default;

    virtual const ha::cluster_view_ptr& view() const = 0;
    virtual cluster_details details() const = 0;
    /// These save a periodic test its login. See ha::monitor::ask() and borrow_connection().
    virtual runtime::awaitable<std::optional<std::string>> ask_server(int node,
                                                                      std::string sql) = 0;
    virtual runtime::awaitable<ha::connection_loan> borrow_connection(int node,
                                                                      ha::check_login login) = 0;
    /// Lists the sessions and server connections of this cluster. Returns nullopt if a worker does
    /// not answer within ten seconds.
    virtual runtime::awaitable<std::optional<census>> list_sessions() = 0;
    /// Sums the query statistics of all workers. Returns nullopt as list_sessions() does.
    virtual runtime::awaitable<std::optional<query_report>> report_queries() = 0;
    virtual void reset_queries() = 0;
    /// Returns when each server has been probed anew, all workers know the result, and no reset of
    /// a connection or catalog lookup is running. Gives up after ten seconds.
    virtual runtime::awaitable<ha::outcome> barrier() = 0;

    /// Returns the statistics of all sessions.
    virtual const session_stats& figures() const = 0;
    /// Counts of statements sent to servers, indexed by node id.
    virtual std::vector<node_counts> counters() const = 0;
    virtual internal_counts internal_queries(query_purpose why) const = 0;
    virtual link_counts count_links() const = 0;
    /// Lists the pools that have server connections or waiting clients. Asks no worker.
    virtual std::vector<pool_load> pool_loads() const = 0;
    /// Returns null if memory_cache_enabled is off.
    virtual query_cache* cache() const = 0;
    /// The sessions that are pinned to a server connection, oldest first.
    virtual std::vector<pin_board::pin> pins() const = 0;
    /// Health check statistics, indexed by node id. The last nodes may be missing.
    virtual std::vector<ha::check_statistics> check_statistics() const = 0;
    /// The failover history, oldest first.
    virtual std::vector<ha::failover_record> failovers() const = 0;
    virtual ha::failover_totals failover_totals() const = 0;

    /// Lets sessions use a node again, as soon as it answers.
    virtual runtime::awaitable<ha::outcome> attach(int node) = 0;
    /// Keeps sessions off a node until it is attached. With `gracefully`, new sessions avoid the
    /// node, and it is detached when its last connection is closed. If that takes longer than
    /// recovery_timeout, the node stays attached.
    virtual runtime::awaitable<ha::outcome> detach(int node, bool gracefully) = 0;
    /// Makes a standby the primary. If the present primary is up, sessions leave it without an
    /// error, or nothing changes.
    virtual runtime::awaitable<promotion_result> promote(promotion_request request) = 0;
    /// Pauses or resumes automatic failover; in a watchdog, on all nodes.
    virtual runtime::awaitable<ha::outcome> set_failover_paused(bool is_paused) = 0;
    /// Lets this watchdog node serve writes without a quorum.
    virtual ha::outcome serve_alone() = 0;
    /// Records that pgtorii rejoin has created this standby's replication slot on the primary.
    virtual runtime::awaitable<ha::outcome> adopt_slot(int node) = 0;
    /// Records that the crashed primary is restarted instead of being replaced. In a watchdog, only
    /// the leader can permit that.
    virtual runtime::awaitable<ha::outcome> permit_restart(int node) = 0;
    /// Rebuilds a node that is down as a copy of the primary, which may take hours. The recovery
    /// continues if the awaiting task is cancelled.
    virtual runtime::awaitable<ha::outcome> recover(int node) = 0;

    /// See database_operations::pause().
    virtual const paused_databases& paused() const = 0;
    /// Cancels the statement of the session with this pid, or ends the session. Does not wait.
    virtual void signal_session(std::uint32_t pid, session_signal what) = 0;
};

}  // namespace pgtorii::core
