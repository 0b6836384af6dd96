#pragma once

#include "core/base/clock.hpp"
#include "ha/consensus/consensus.hpp"
#include "ha/view/cluster_event.hpp"
#include "ha/view/synchronized_value.hpp"
#include "ha/watchdog/watchdog_config.hpp"
#include "ha/watchdog/watchdog_state.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::ha {

/// The status of one watchdog node, as seen by this node.
struct watchdog_node_status {
    int id = 0;
    std::string name;  ///< "host:port Linux host", or Not_Set if it has never sent a message.
    std::string hostname;
    int pgpool_port = 0;
    int wd_port = 0;
    int priority = 1;
    watchdog_state state = watchdog_state::dead;
    bool is_witness = false;       ///< It only votes.
    std::string problem_reason{};  ///< Why it cannot vote or lead; empty if it can.
    /// Why a peer is not connected. It shows a crash before the heartbeats have timed out.
    std::string connection_failure{};
    bool has_address_failed = false;   ///< The peer's last attempt to set the virtual IP failed.
    std::string different_settings{};  ///< How those of the peer differ from this node's.
};

/// The status of the watchdog, for display. Times are comparable with clock::now().
struct watchdog_report {
    bool is_on = false;  ///< The other fields are set only if the watchdog is enabled.
    int self = -1;
    int leader = -1;  ///< -1: none is known.
    std::uint64_t term = 0;
    std::uint64_t epoch = 0;  ///< The failover epoch in the replicated state.
    watchdog_quorum quorum = watchdog_quorum::no_leader;
    std::size_t votes_needed = 0;
    std::size_t alive_count = 0;      ///< The number of live nodes, including this one.
    clock::time_point lease_until{};  ///< The end of this node's leader lease.
    bool may_write = false;           ///< This node's clients may write to the primary.
    std::string why_leaderless{};     ///< Empty: there is a leader.
    std::string delegate_ip{};
    std::string address_step{};     ///< The state of the virtual IP, such as "holding".
    std::string address_failure{};  ///< The last error of the virtual IP, if any.
    bool lacks_carrier = false;     ///< The interface of the virtual IP is cut off.
    bool is_escalated = false;
    std::vector<watchdog_node_status> members{};  ///< This node first, then its peers by ID.

    /// Returns true if another node, not counting witnesses, is connected and not shutting down.
    bool has_running_peer() const;
    /// Returns null if there is no such node.
    const watchdog_node_status* find(int id) const;
    /// Returns the remaining time of this node's lease, or zero if it is not the leader.
    std::chrono::milliseconds lease_left(clock::time_point now) const;
};

/// `connection_error` returns why a peer is not connected. `now` uses the clock of the consensus.
/// The caller fills in the lease and the virtual IP.
watchdog_report report_of(const consensus& self, const watchdog_config& config,
                          const std::function<std::string(int)>& connection_error,
                          clock::time_point now);

/// Explains why there is no leader although enough nodes are running, and what to do. Returns an
/// empty text if too few are running, or enough of them can vote.
std::string why_too_few_vote(const consensus& self, clock::time_point now);

/// Returns the log messages for an event, in Pgpool-II's wording where scripts depend on it.
std::vector<log_text> text_of(const consensus_event& event, const watchdog_config& config);

/// Shares the latest report between threads.
using shared_watchdog_report = synchronized_value<watchdog_report>;

}  // namespace pgtorii::ha
