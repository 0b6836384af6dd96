#pragma once

#include "config/parameters/settings.hpp"
#include "config/text/problem.hpp"
#include "core/runtime/control/background_job.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/runtime/control/task_group.hpp"
#include "ha/consensus/consensus.hpp"
#include "ha/peers/peer_network_io.hpp"
#include "ha/view/evidence.hpp"
#include "ha/view/refusal.hpp"
#include "ha/vip/address_io.hpp"
#include "ha/watchdog/command_broadcast_io.hpp"
#include "ha/watchdog/isolated_leader.hpp"
#include "ha/watchdog/leader_decisions_io.hpp"
#include "ha/watchdog/leader_proposals_io.hpp"
#include "ha/watchdog/life_check_io.hpp"
#include "ha/watchdog/outvoted_leader.hpp"
#include "ha/watchdog/peer_queries_io.hpp"
#include "ha/watchdog/server_votes.hpp"
#include "ha/watchdog/trusted_servers_io.hpp"
#include "ha/watchdog/vote_log.hpp"
#include "ha/watchdog/watchdog_config.hpp"
#include "ha/watchdog/watchdog_report.hpp"
#include "ha/watchdog/write_permission.hpp"

#include <boost/asio/io_context.hpp>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace pgtorii::ha {

/// Builds the configuration from `settings` and the file pgpool_node_id beside pgpool.conf. Throws
/// watchdog_config_error. It blocks, so call it only at startup.
watchdog_config read_watchdog_config(const config::settings& settings,
                                     const std::string& config_file);

/// Drives the consensus for this watchdog node: carries its messages, writes its state file, and
/// holds the virtual IP during the leader lease. Control thread only.
///
/// The consensus uses boot_now(), which keeps running while the machine is suspended. All times
/// that this class exposes are converted to clock::now().
class watchdog {
public:
    using settings_ptr = std::shared_ptr<const config::settings>;

    /// Loads the state file. Each new report is published on `published`.
    watchdog(boost::asio::io_context& control, settings_ptr settings, watchdog_config config,
             shared_watchdog_report& published, virtual_address::cache_clearer clear_cache);

    /// Connects to the peers, and starts the consensus and the background checks.
    void start();
    /// Releases the virtual IP and the leadership, and announces the shutdown. Returns when another
    /// node may lead, or after a few seconds. Call it before stop().
    runtime::awaitable<void> leave();
    void stop();
    runtime::awaitable<void> join();
    /// Takes over a connection that was accepted on wd_port.
    void accept_connection(runtime::descriptor socket)
    {
        network_.accept_connection(std::move(socket));
    }

    /// The watchdog's calls into the rest of the process.
    struct callbacks {
        std::function<cluster_evidence()> get_evidence;  ///< Returns this node's probe results.
        /// Called when permission() has changed.
        std::function<void()> on_permission;
        std::function<void(const agreed_state&)> on_agreed;
        /// Called before a new leader adds the virtual IP.
        std::function<void()> on_taking_address;
        /// Carries out a proposal when this node is the leader.
        leader_proposals::decider decide;
        /// Executes a cluster-wide command on this node.
        command_broadcast::command_handler execute;
    };
    /// Sets the callbacks. Call it before start().
    void serve(callbacks handlers);

    /// Returns whether this node's clients may write to the primary.
    const write_permission& permission() const { return permission_; }
    /// Lets this node's clients write to the present primary until there is a leader again.
    outcome serve_alone();
    /// These return this node's newest state, and the last one that a majority has stored.
    const agreed_state& newest() const { return consensus_.newest(); }
    const agreed_state& agreed() const { return consensus_.agreed(); }
    bool has_leader() const { return consensus_.leader() >= 0; }
    bool is_following() const { return has_leader() && consensus_.leader() != consensus_.self(); }

    /// Sets whether this node accepts clients. A leader that accepts none does not acquire the
    /// virtual IP, but keeps it if it already has it.
    void set_availability(availability state);
    /// Returns true if this leader could hand over to a node that accepts clients.
    bool has_successor() const;
    /// Releases the virtual IP and hands the leadership over, while this node's clients go on.
    /// Returns false if no other node leads within the election timeout.
    runtime::awaitable<bool> transfer_leadership(std::string why);

    /// Returns the term in which this node leads, or 0 if it is not the leader.
    std::uint64_t leading_term() const { return decisions_.leading_term(); }
    bool can_decide() const { return decisions_.can_decide(); }
    /// Waits until a majority has stored the record. Returns false if the leadership was lost.
    runtime::awaitable<bool> agree(cluster_record next)
    {
        return decisions_.agree(std::move(next));
    }
    /// Adjusts this node's probe results by the peers' votes on which servers are down.
    cluster_evidence with_peer_votes(cluster_evidence observed) const;

    /// Forwards an administrator's request to the leader, and waits for the result.
    runtime::awaitable<outcome> propose(proposal wanted, clock::duration limit)
    {
        return proposals_.propose(wanted, limit);
    }

    /// Sends a cluster-wide command to all peers, and waits for the live ones to answer.
    runtime::awaitable<outcome> broadcast_command(cluster_command command)
    {
        return commands_.broadcast(command);
    }
    /// In a cluster-wide shutdown, waits until the peers have no clients left.
    runtime::awaitable<void> wait_for_others() { return commands_.wait_for_others(); }
    void stop_alone() { commands_.stop_alone(); }
    bool is_cluster_shutdown() const { return commands_.is_cluster_shutdown(); }

    int node_id() const { return config_.consensus.self; }
    peer_queries& queries() { return queries_; }
    peer_queries& cancel_requests() { return cancel_requests_; }

    /// Applies reloaded settings.
    void reconfigure(const settings_ptr& settings);
    /// Sets the TLS contexts. Call it before start() and after a reload.
    void use_tls(const runtime::tls_contexts& tls);

private:
    /// The main loop: runs the timers of the consensus and the periodic checks.
    runtime::awaitable<void> work();
    /// These write the state file.
    runtime::awaitable<void> write();
    runtime::awaitable<void> write_now(std::string text);
    void flush();
    void flush_and_wake();
    write_permission current_permission() const;
    void on_event(const consensus_event& event);
    void on_trusted_servers_checked(std::size_t answer_count, std::size_t count);
    void update_eligibility();
    void report_servers();
    void track_quorum();
    void stop_serving_alone(const std::string& why);
    void log_votes(clock::time_point now);
    runtime::awaitable<void> release_vip();
    runtime::awaitable<void> hand_over(std::string why);
    runtime::awaitable<void> step_down(std::string why);
    void watch_address();
    void log_missing_quorum();
    void renew_vip_lease();
    void log_state_change();
    void report();

    runtime::executor home_;
    const watchdog_config config_;
    std::string path_;
    shared_watchdog_report& published_;
    std::string delegate_ip_;
    consensus consensus_;
    leader_decisions decisions_;
    leader_proposals proposals_;
    peer_network network_;
    command_broadcast commands_;
    virtual_address address_;
    callbacks callbacks_;
    vote_log vote_log_;
    const down_rules rules_;
    bool promotes_;  // automatic failover is configured
    outvoted_leader outvoted_{2 * config_.consensus.times.election};
    isolated_leader isolated_{config_.consensus.times.election};
    std::optional<clock::time_point> no_quorum_since_;
    int serve_alone_primary_ = -1;  // the primary while pcp_serve_alone applies; otherwise -1
    write_permission permission_{.level = write_permission::kind::closed};
    trusted_servers trusted_;
    life_check life_check_;
    std::string network_failure_;     // trusted_servers don't answer
    std::string disk_failure_;        // a write of the state file hangs
    std::string life_check_failure_;  // the client port or the interfaces are down
    bool lacked_carrier_ = false;
    bool is_vip_released_ = false;   // the virtual IP stays released even during a lease
    bool is_stepping_down_ = false;  // a leader handover is in progress
    bool is_stopping_ = false;
    bool has_had_leader_ = false;  // since this process started
    bool has_led_ = false;         // this node has used its lease since the last election
    std::optional<watchdog_state> logged_state_;
    std::string logged_quorum_problem_;  // why too few nodes vote
    std::optional<clock::time_point> quorum_problem_since_;
    std::optional<std::string> pending_write_;  // the next contents of the state file
    bool write_has_failed_ = false;             // the failure has been logged
    runtime::timer wake_;
    runtime::timer write_wake_;
    runtime::task_group tasks_;
    peer_queries queries_{consensus_, network_, tasks_};
    peer_queries cancel_requests_{
        consensus_, network_, tasks_, {.prefix = "cancel ", .is_idempotent = false}};
};

}  // namespace pgtorii::ha
