#pragma once

#include "core/cluster/bound_sessions.hpp"
#include "core/cluster/cluster_operations.hpp"
#include "ha/watchdog/watchdog_io.hpp"

#include <functional>
#include <memory>

namespace pgtorii::core {

/// Finds, waits for and terminates the sessions that cannot leave the primary, in this process and
/// on the other watchdog nodes. Control thread only.
class switchover_sessions {
public:
    /// `settings` is the cluster's own pointer, which a reload replaces. `watchdog` may be null.
    /// `evict_idle` applies client_idle_limit_in_recovery to the sessions on a node. `run_checks`
    /// makes the sessions run their deferred state checks.
    switchover_sessions(runtime::executor home, cluster_operations& cluster,
                        const std::shared_ptr<const config::settings>& settings,
                        ha::watchdog* watchdog, std::function<void(int node)> evict_idle,
                        std::function<void()> run_checks);

    /// Waits for the sessions that are using the primary now, and returns those that remain. Gives
    /// up after `timeout` if one is blocking, and after `limit` in any case. Does not pause any
    /// client.
    runtime::awaitable<bound_list> observe(bound_query query, clock::duration timeout,
                                           clock::duration limit);

    /// Waits, while new transactions are held, until all sessions have left the node. Returns the
    /// reason for a failure, or an empty string.
    runtime::awaitable<std::string> wait_until_left(int node, std::chrono::milliseconds limit);

    /// Terminates the blocking sessions once new transactions are held, and all others on the
    /// primary after `timeout`. Terminating earlier would end sessions even if the switchover is
    /// refused, and their clients could reconnect and block it again. Runs for as long as
    /// `terminated` exists.
    runtime::awaitable<> terminate(bound_query query, clock::duration timeout,
                                   std::weak_ptr<std::vector<bound_session>> terminated);

private:
    using session_list = std::optional<std::vector<bound_session>>;

    runtime::awaitable<bound_list> list(bound_query query, std::vector<int> unresponsive_nodes);
    runtime::awaitable<session_list> list_local(bound_query query, std::size_t count_max);
    runtime::awaitable<session_list> list_remote(int peer, bound_query query);
    runtime::awaitable<std::string> answer_peer(std::string request);
    runtime::awaitable<> pause(clock::duration length);

    runtime::executor home_;
    cluster_operations& cluster_;
    const std::shared_ptr<const config::settings>& settings_;
    ha::watchdog* watchdog_;
    int self_;  // this watchdog node, or -1
    std::function<void(int)> evict_idle_;
    std::function<void()> run_checks_;
};

}  // namespace pgtorii::core
