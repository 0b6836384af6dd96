#pragma once

#include "core/base/clock.hpp"
#include "ha/consensus/consensus.hpp"
#include "ha/view/board.hpp"
#include "ha/view/cluster_event.hpp"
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

/// One member of the watchdog, as this one sees it.
struct watchdog_member {
    int id = 0;
    std::string name;  ///< "host:port Linux host", or Not_Set if it was never heard of.
    std::string hostname;
    int pgpool_port = 0;
    int wd_port = 0;
    int priority = 1;
    watchdog_state state = watchdog_state::dead;
    bool is_witness = false;  ///< It only votes.
    std::string trouble{};    ///< Why it takes no part; empty: it does.
    /// Why a peer is not connected. It shows a crash before the heartbeats have timed out.
    std::string connection_failure{};
    bool has_address_failed = false;  ///< Of a peer: its last attempt to set the virtual IP failed.
};

/// The watchdog for users. Times are of the clock of deadlines.
struct watchdog_report {
    bool is_on = false;  ///< The rest is set only then.
    int self = -1;
    int leader = -1;  ///< -1: none is known.
    std::uint64_t term = 0;
    std::uint64_t epoch = 0;  ///< Of the last failover that the members agree on.
    watchdog_quorum quorum = watchdog_quorum::no_leader;
    std::size_t votes_needed = 0;
    std::size_t there_count = 0;      ///< Members that are there, this one included.
    clock::time_point lease_until{};  ///< This member leads until then, if nothing renews that.
    bool may_write = false;           ///< Its clients can write to the primary.
    std::string why_leaderless{};     ///< Empty: there is a leader.
    std::string delegate_ip{};
    std::string address_step{};     ///< A word: "holding".
    std::string address_failure{};  ///< Why the address is not there; empty: all is well.
    bool is_escalated = false;
    std::vector<watchdog_member> members{};  ///< This one first, then the others by id.

    /// Null: there is no such member.
    const watchdog_member* find(int id) const;
    /// What is left of this member's lease; zero: it doesn't lead.
    std::chrono::milliseconds lease_left(clock::time_point now) const;
};

/// `trouble_with` tells why a member is not connected. `now` and the consensus share a clock; the
/// lease and the address are left to the caller.
watchdog_report report_of(const consensus& self, const watchdog_config& config,
                          const std::function<std::string(int)>& trouble_with,
                          clock::time_point now);

/// Explains why there is no leader although enough nodes are running, and what to do. Returns an
/// empty text if too few are running, or enough of them can vote.
std::string why_too_few_vote(const consensus& self, clock::time_point now);

/// The log lines of an event, in Pgpool-II's words where scripts read them.
std::vector<log_text> text_of(const consensus_event& event, const watchdog_config& config);

/// The last report.
using watchdog_board = board<watchdog_report>;

}  // namespace pgtorii::ha
