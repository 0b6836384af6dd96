#pragma once

#include "core/base/clock.hpp"
#include "core/statistics/query_report.hpp"

#include <chrono>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

namespace pgtorii::core {

/// A moment of the wall clock, for people; its epoch stands for "never".
using wall_time = std::chrono::system_clock::time_point;

/// What SHOW tells of one connection to a server.
struct link_facts {
    int node = 0;
    std::uint32_t backend_pid = 0;
    wall_time connected_at{};
    wall_time leased_at{};            ///< When its present or last session took it.
    wall_time returned_at{};          ///< When the session before gave it back.
    std::uint64_t lease_count = 0;    ///< So many times a session has taken it.
    std::uint64_t session_count = 0;  ///< So many sessions have used it, the present one included.
    std::string last_statement{};     ///< Of the session that holds it.
    std::string host{};               ///< Set for a defined name: the host that it leads to.
    bool is_outdated = false;         ///< It is closed when it is released.
};

/// What a session is doing.
enum class session_activity : std::uint8_t {
    logging_in,
    serving,              ///< A statement runs, or waits for a server.
    idle,                 ///< The client has nothing to do for us ...
    idle_in_transaction,  ///< ... inside a transaction, a failed one included.
    leaving,              ///< The client has gone, and its links are cleaned up.
};

constexpr std::string_view name_of(session_activity activity)
{
    switch (activity) {
    case session_activity::logging_in: return "logging in";
    case session_activity::serving: return "active";
    case session_activity::idle: return "idle";
    case session_activity::idle_in_transaction: return "idle in transaction";
    case session_activity::leaving: return "leaving";
    }
    return {};
}

/// Tells why a session's request or login has not reached a server.
enum class session_wait : std::uint8_t {
    none,
    pool,    ///< The pool is full.
    pause,   ///< PAUSE holds it back.
    server,  ///< It waits for a primary, a new connection, a catalog lookup or a standby's replay.
};

enum class session_replication : std::uint8_t { none, logical, physical };

/// What SHOW tells of one session.
struct session_facts {
    std::uint32_t pid = 0;  ///< That its client was told in BackendKeyData; 0: not yet.
    session_activity activity = session_activity::logging_in;
    wall_time began_at{};
    std::string user;  ///< On the servers, as is the database.
    std::string database;
    std::string login_user{};  ///< As the client has named them.
    std::string login_database{};
    std::string application_name{};
    std::string client_host;  ///< "[local]" of a Unix socket.
    int client_port = 0;      ///< 0 of a Unix socket.
    std::chrono::seconds idle_duration{};
    std::chrono::seconds client_idle_limit{};  ///< The session's own; zero: none.
    int balanced_node = -1;                    ///< -1: not chosen yet.
    std::vector<link_facts> links;
    std::chrono::microseconds turn_wait{};  ///< So long it has waited for a connection; zero: no.
    int bound_node = -1;           ///< A server that it can't leave now without an error; -1: none.
    std::string bound_by{};        ///< Why.
    std::string statement;         ///< The beginning of the one that runs; empty: none does.
    int statement_node = -1;       ///< Where it runs; -1: it waits.
    std::string last_statement{};  ///< Of an idle transaction, or of a client that is gone.
    session_wait wait = session_wait::none;
    bool has_pool_slot = false;
    bool has_only_standbys = false;      ///< None of its slots is the primary's.
    std::uintptr_t pool_id = 0;          ///< See pool_load.
    std::string pin_reason{};            ///< As in SHOW POOL_PINS; empty if it is not listed there.
    clock::duration state_time{};        ///< Since `activity` or the current request began.
    clock::duration hold_time{};         ///< Since it checked out the oldest of its connections.
    clock::duration transaction_time{};  ///< Zero outside a transaction block.
    /// `login_database` has its own servers, so the node IDs are not those of the managed cluster.
    bool is_defined = false;
    session_replication replication = session_replication::none;
    /// A reload has given `login_database` another definition. The session may still be finishing
    /// a transaction on the servers of the old one.
    bool has_outdated_definition = false;

    /// Returns the database as pool_origin::name has it.
    const std::string& pool_name() const { return is_defined ? login_database : database; }
};

/// Orders sessions for an administrator whose pool is full: the holders that are idle in a
/// transaction, the other holders, the waiters, the rest; in each group the longest first.
inline bool precedes_in_pool(const session_facts& left, const session_facts& right)
{
    const auto rank = [](const session_facts& each) {
        const bool is_idle = each.activity == session_activity::idle_in_transaction;
        return std::tuple{each.has_pool_slot, each.has_pool_slot && is_idle,
                          !each.has_pool_slot && each.wait != session_wait::none,
                          each.has_pool_slot ? each.hold_time : each.state_time, each.pid};
    };
    return rank(left) > rank(right);
}

/// As much of a statement as a census tells: one byte more than Pgpool-II shows, so that it can be
/// seen whether a character was cut.
inline constexpr std::size_t kept_statement_bytes = 1024;

/// What SHOW tells of a connection that no session holds.
struct parked_link_facts {
    std::string user;
    std::string database;  ///< The pool's name.
    link_facts link;
    bool is_defined = false;  ///< The name has its own servers.
};

/// How many connections to servers there are, and how many sessions wait for one.
struct link_counts {
    std::map<int, std::size_t> open;  ///< By node id.
    std::size_t open_max = 0;         ///< The budget of each node.
    std::size_t waiting_sessions = 0;
    std::uint64_t failed_checkouts = 0;  ///< Since the start.
};

/// Selects what a census collects from the workers.
enum class census_scope : std::uint8_t { none, sessions, queries };

/// All sessions and connections, each as it was at a moment of the last second or so: workers are
/// asked one by one.
struct census {
    std::vector<session_facts> sessions;  ///< The oldest first.
    std::vector<parked_link_facts> parked;
    std::size_t link_count_max = 0;       ///< The budget of each node.
    std::vector<query_report> queries{};  ///< By worker; instead of the sessions.
};

/// `when` of the steady clock as people tell time. The same moment gives the same second at every
/// call, unless the wall clock is set. The steady clock's epoch ("never") gives the wall clock's.
inline wall_time wall_time_of(clock::time_point when)
{
    using namespace std::chrono;
    if (when == clock::time_point{}) return {};
    // The two clocks are read one after the other: the error is rounded away.
    const auto offset =
        round<milliseconds>(
            (system_clock::now().time_since_epoch() - clock::now().time_since_epoch()) / 100) *
        100;
    return wall_time{duration_cast<system_clock::duration>(when.time_since_epoch() + offset)};
}

}  // namespace pgtorii::core
