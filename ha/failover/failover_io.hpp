#pragma once

#include "config/parameters/settings.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/runtime/control/task_group.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "ha/failover/failover_machine.hpp"
#include "ha/failover/record_file_io.hpp"
#include "ha/monitor/monitor_io.hpp"
#include "ha/orders/server_actions_io.hpp"
#include "ha/patroni/patroni_io.hpp"
#include "ha/view/failover_history.hpp"
#include "ha/view/refusal.hpp"
#include "ha/watchdog/watchdog_io.hpp"

#include <chrono>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

namespace pgtorii::ha {

/// Drives failover_machine: stores each new cluster_record, publishes it, and then runs the actions
/// on the servers (`failover_order`). Control thread only.
///
/// In a watchdog cluster the leader decides and a quorum stores the record; the other nodes publish
/// what was agreed.
class failover {
public:
    /// The operations on this process's sessions that a change of primary needs.
    struct sessions {
        /// Waits until no transaction is open on the node. After `limit`, returns a description of
        /// the remaining ones.
        std::function<runtime::awaitable<std::string>(int node, std::chrono::milliseconds limit)>
            leave;
        /// Returns when every worker has the current view of the servers' roles and status.
        std::function<runtime::awaitable<void>()> synchronize;
    };

    /// `watchdog_driver` is null without a watchdog. `discards_status` is the option -D, which
    /// discards the stored node statuses.
    failover(runtime::executor home, const config::settings& settings, monitor& servers,
             shared_failover_history& published, sessions clients, watchdog* watchdog_driver,
             bool discards_status);

    void start();
    void stop() { tasks_.stop(); }
    runtime::awaitable<void> join() { return tasks_.join(); }
    /// Drops the copies of replication slots that could fill a disk while no pgtorii advances them.
    /// Call it after join(). The next start creates them again.
    runtime::awaitable<void> release_slot_copies();
    /// Sets the TLS contexts. Call it before start() and after a reload.
    void use_tls(const runtime::tls_contexts& tls);
    void reconfigure(const config::settings& settings) { patroni_.configure(settings); }
    /// Sets the callback that receives each list of Patroni's members.
    void set_member_listener(patroni::listener callback)
    {
        patroni_.set_member_listener(std::move(callback));
    }

    /// Returns true if a failover or switchover is making progress, or about to begin.
    bool is_in_progress() const
    {
        return needs_step_ || is_storing_record_ || machine_.is_in_progress();
    }
    /// Whether stop() would interrupt a failover, a switchover or a script.
    bool has_unfinished_work() const
    {
        return script_count_ > 0 ||
               (role_ == role::deciding && (!queue_.empty() || machine_.is_in_progress()));
    }

    /// False while no leader of the watchdog has confirmed the record.
    bool has_current_record() const { return role_ == role::deciding || role_ == role::following; }
    int recorded_primary() const { return machine_.record().primary; }
    /// Whether the record names the node as the primary, or as its successor.
    bool may_be_primary(int node) const
    {
        return node == machine_.record().primary || node == machine_.record().plan.candidate;
    }

    /// Waits until the command has taken effect, or returns its error. In a watchdog cluster, only
    /// the leader accepts commands.
    runtime::awaitable<outcome> request(admin_request admin_command);
    /// Predicts the outcome of promoting `node`, or the best standby if that is -1. Works on any
    /// watchdog node.
    switchover_preview preview(int node);

    /// Receives a new state that the watchdog nodes have agreed on.
    void adopt(const agreed_state& agreed);

private:
    enum class role : std::uint8_t {
        deciding,   ///< The only pgtorii, or the watchdog's leader.
        following,  ///< A leader keeps the record current.
        observing,  ///< Without a leader: standbys are tracked in memory, and the primary stays.
        /// Without a leader, if pgtorii never promotes: the node follows the roles of the servers.
        independent,
    };

    /// The main loop: runs a step of the state machine whenever one is due.
    runtime::awaitable<void> work();
    void update_role();
    cluster_record merged_with(const agreed_state& agreed);
    void restart_machine(cluster_record record);
    runtime::awaitable<clock::time_point> decide();
    runtime::awaitable<bool> store(cluster_record record);
    void publish(const cluster_record& record);
    void publish_events();
    void answer(std::uint64_t request, outcome ended);
    cluster_evidence evidence();
    /// These run the actions on servers that the state machine has requested.
    void issue(failover_order order);
    runtime::awaitable<void> run_queue();
    runtime::awaitable<void> carry_out(failover_order order, std::uint64_t machine);
    runtime::awaitable<order_result> result_of(failover_order order);
    runtime::awaitable<order_result> run_exclusively(failover_order order);
    /// Schedules a step of the machine after a probe, a result, a request or a new agreed state.
    void schedule_step();

    runtime::executor home_;
    monitor& servers_;
    shared_failover_history& published_;
    sessions clients_;
    watchdog* watchdog_;
    bool discards_status_;  // -D applies until a leader's record is adopted or written
    runtime::tls_context_ptr tls_;
    record_file file_;
    patroni patroni_;
    std::shared_ptr<idle_connections> idle_;  // server connections reused in a switchover
    std::function<void()> kill_restart_;      // kills the last restart_command

    role role_ = role::deciding;
    std::uint64_t term_ = 0;  // the term in which this node leads, or 0
    /// An agreed state from the leader that has not been applied yet.
    std::optional<agreed_state> incoming_;
    bool is_agreed_current_ = false;  // the present leader has written the agreed record
    std::pair<std::uint64_t, std::uint64_t> version_;  // term and serial of the last stored record
    failover_machine machine_;
    std::uint64_t machine_number_ = 0;  // counts restarts of machine_, to ignore stale results
    /// A local event, shown while the primary is down and the watchdog has no leader.
    std::optional<failover_record> no_quorum_;

    /// An event has arrived since the last step of the machine.
    bool needs_step_ = false;
    /// The record is being written to disk or replicated.
    bool is_storing_record_ = false;
    bool is_script_running_ = false;  // an exclusive script is running
    std::size_t script_count_ = 0;    // scripts that are running or about to run
    runtime::timer wake_;
    /// Scripts that wait to be run one after the other.
    std::deque<failover_order> queue_;
    runtime::timer queue_wake_;
    /// An administrator's command that waits for its outcome.
    struct waiter {
        runtime::timer wake;
        std::optional<outcome> answer{};
    };
    std::map<std::uint64_t, std::shared_ptr<waiter>> waiters_;
    std::uint64_t request_count_ = 0;
    runtime::task_group tasks_;
};

}  // namespace pgtorii::ha
