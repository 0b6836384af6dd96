#pragma once

#include "core/base/clock.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace pgtorii::ha {

/// Pgpool-II's node states; `waiting` and `up` are equal for every
/// decision.
enum class node_status : std::uint8_t { unused, waiting, up, down, quarantine };

enum class node_role : std::uint8_t { unknown, primary, standby };

/// Why a node is `down`.
enum class down_reason : std::uint8_t {
    none,            ///< It is not.
    unreachable,     ///< It serves again as soon as it answers.
    administrator,   ///< It was detached, and stays away until it is attached.
    second_primary,  ///< It is not in recovery, although another one is the primary.
    stale_timeline,  ///< It is not in recovery, but the cluster has gone on without it.
    foreign_system,  ///< It belongs to another cluster.
    replaced,        ///< Raw mode: another main node has taken over.
    remembered,      ///< It serves when it streams from the primary: the status file calls it down,
                     ///< or another server has taken its place.
    failover,        ///< It was lost, and stays away until it is attached.
    unverified,      ///< It is discovered, and not known to be a standby of the primary.
    duplicate,       ///< It is discovered, and another node leads to the same server.
};

/// A resolved socket address (a sockaddr and its length). Names are resolved by the control plane:
/// the data path only connects.
struct socket_address {
    std::array<std::byte, 128> storage{};
    std::uint32_t length = 0;
    friend bool operator==(const socket_address&, const socket_address&) = default;
};

/// A host of a defined database name.
struct resolved_host {
    std::string name;
    std::vector<socket_address> addresses;
    friend bool operator==(const resolved_host&, const resolved_host&) = default;
};

/// One server as the control plane last saw it.
struct node_view {
    int id = 0;
    std::string hostname;  ///< As configured; a leading slash is a socket directory.
    int port = 0;
    std::vector<socket_address>
        addresses;  ///< Tried in order; empty: the name does not resolve now.
    std::chrono::milliseconds connect_timeout{10'000};  ///< Zero: no limit.
    double weight = 0;                                  ///< As configured.
    double weight_normalized = 0;  ///< Share of the sum over all configured nodes.
    node_status status = node_status::unused;
    down_reason why_down = down_reason::none;
    node_role role = node_role::unknown;  ///< What it is to us.
    node_role pg_role =
        node_role::unknown;  ///< What it says itself, at the last look that it answered.
    bool answers = false;    ///< The last check could log in: pg_status of SHOW POOL_NODES.
    /// It lets nobody in, and those who are in may go on: it was found starting, recovering or
    /// ending, or an administrator drains it.
    bool is_closed = false;
    /// The server itself rejects logins. To a connection that still works, it is shutting down.
    bool rejects_logins = false;
    /// It ends, starts or did not answer, and it isn't decided yet whether it is down.
    bool is_doubtful = false;
    bool always_primary = false;
    bool disallow_failover = false;
    std::string data_directory;
    std::string application_name;
    std::string replication_state;
    std::string replication_sync_state;
    std::uint64_t replay_lsn = 0;
    std::int64_t replication_delay =
        0;  ///< Bytes behind the primary's last known position; 0 for the primary.
    std::chrono::microseconds replication_delay_time{
        0};  ///< The same as time, where it is measured (delay_threshold_by_time, the command).
    /// The delay of a standby that the command calls down: over any threshold.
    static constexpr std::chrono::microseconds delay_of_lost = std::chrono::hours(24 * 36'500);
    std::uint32_t timeline = 0;    ///< The one that it writes or replays; 0: not known.
    int connection_count_max = 0;  ///< That it lets ordinary users have; 0: not known.
    /// It gets no reads: it is not known to be on the primary's timeline, or Patroni excludes it.
    bool is_astray = false;
    /// Several servers stand behind its address, and a connection gets any of them.
    bool is_several = false;
    /// The same is possible: the address is a reader endpoint of a managed cluster.
    bool may_be_several = false;
    /// It fails its health checks, and DISALLOW_TO_FAILOVER keeps it from being marked down.
    bool is_failing = false;
    bool may_be_in_recovery = false;  ///< ALWAYS_PRIMARY names a standby on purpose.
    /// Grows when the address leads elsewhere. Connections of older generations are not reused.
    std::uint32_t generation = 0;
    /// Connections of generations below this one lead to a former primary, and are closed at once.
    std::uint32_t generation_min = 0;
    std::uint32_t generation_max = 0;  ///< That of a new connection.
    bool is_read_only = false;         ///< Its default_transaction_read_only.
    /// Its default_transaction_isolation is above READ COMMITTED.
    bool has_strict_isolation = false;
    bool is_discovered = false;  ///< By backend_discovery.
    std::chrono::system_clock::time_point last_status_change{};
    std::string ssl_name{};
    // For identity_check. Zero if unknown, and for a configured node.
    double start_time = 0;  ///< In seconds since 1970.
    std::uint64_t system_identifier = 0;
    /// For a defined database name, whose one node stands for all its hosts. `addresses` has
    /// theirs.
    std::vector<resolved_host> hosts{};

    /// The name that verify-full requires in the server's certificate.
    const std::string& certificate_name() const { return ssl_name.empty() ? hostname : ssl_name; }

    /// Pgpool-II's "valid": a session may open links to it.
    bool is_valid() const { return status == node_status::waiting || status == node_status::up; }

    friend bool operator==(const node_view&, const node_view&) = default;
};

/// Why sessions cannot use the primary, for their errors and for the log. Empty while they can.
struct outage {
    /// Long enough for a plain restart of a server, or for watchdog nodes that start together.
    static constexpr std::chrono::seconds grace{5};

    std::string detail{};
    std::string hint{};
    /// Since when nothing is known to be under way that would end it.
    std::optional<clock::time_point> stalled_since{};
    bool needs_administrator = false;

    /// Returns when clients stop waiting for its end, however late they have arrived.
    clock::time_point wait_end(std::chrono::seconds hold_timeout) const
    {
        if (!stalled_since) return clock::time_point::max();
        return *stalled_since + (needs_administrator ? grace : std::max(grace, hold_timeout));
    }
    friend bool operator==(const outage&, const outage&) = default;
};

/// The published state of the cluster: immutable, replaced as a whole. Workers hold one by
/// shared_ptr; `epoch` tells whether theirs is still the newest.
struct cluster_view {
    std::uint64_t epoch = 0;
    std::vector<node_view> nodes;  ///< Index is the node id.
    int primary = -1;              ///< Node id, or -1 while no primary is known.
    /// The primary of before, which a switchover leaves: transactions that have begun there may
    /// end, and no other begins. `primary` is -1 meanwhile.
    int leaving = -1;
    ha::outage outage{};
    /// Changes when a primary takes over that may lack commits of the previous one.
    std::uint64_t loss_count = 0;
    bool is_synchronous = false;  ///< The primary has synchronous_standby_names.

    /// The node must exist.
    const node_view& at(int node) const { return nodes[static_cast<std::size_t>(node)]; }

    /// Whether there is such a node, and it is in use.
    bool is_valid(int node) const
    {
        const auto id = static_cast<std::size_t>(node);
        return id < nodes.size() && nodes[id].is_valid();
    }

    /// Whether a connection of this node_view::generation may still be used.
    bool is_valid(int node, std::uint32_t generation) const
    {
        return is_valid(node) && generation >= nodes[static_cast<std::size_t>(node)].generation_min;
    }
    /// Whether it leads where a new connection would.
    bool is_current(int node, std::uint32_t generation) const
    {
        return is_valid(node) && generation >= nodes[static_cast<std::size_t>(node)].generation;
    }

    /// Whether more will be known of a server in a moment.
    bool is_settled() const
    {
        for (const auto& node : nodes) {
            if (node.is_doubtful) return false;
        }
        return true;
    }

    /// The lowest valid node, or -1: Pgpool-II's main node.
    int main_node() const
    {
        for (const auto& node : nodes) {
            if (node.is_valid()) return node.id;
        }
        return -1;
    }
};

using cluster_view_ptr = std::shared_ptr<const cluster_view>;

}  // namespace pgtorii::ha
