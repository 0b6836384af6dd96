#pragma once

#include "core/statistics/census.hpp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

/// The sessions that cannot leave the primary at present, and which of them block a switchover.
/// No I/O.
namespace pgtorii::core {

struct bound_session {
    int watchdog_node = -1;  ///< -1 without a watchdog.
    std::uint32_t pid = 0;
    std::string user{};
    std::string database{};
    std::string address{};
    std::string application{};
    std::string reason{};      ///< What keeps the session on the primary.
    bool is_blocking = false;  ///< The session is not expected to leave within the time limit.
    bool is_terminated = false;
    /// The age of the transaction or statement. Zero if waiting for its end is pointless.
    std::chrono::milliseconds age{};

    bool is_same_session(const bound_session& other) const
    {
        return watchdog_node == other.watchdog_node && pid == other.pid;
    }
    friend bool operator==(const bound_session&, const bound_session&) = default;
};

/// Asks which sessions cannot leave the primary.
struct bound_query {
    int node = -1;                      ///< The primary.
    std::chrono::milliseconds limit{};  ///< An older transaction blocks the switchover.
    bool terminates = false;            ///< Terminate the sessions that block the switchover.
    std::uint32_t after_pid = 0;        ///< For paging: only higher process IDs are listed.
    friend bool operator==(const bound_query&, const bound_query&) = default;
};

/// The sessions of all watchdog nodes that cannot leave the primary.
struct bound_list {
    std::vector<bound_session> sessions{};
    std::vector<int> unresponsive_nodes{};  ///< Watchdog nodes whose sessions are unknown.
};

/// One message between watchdog nodes has at most this many sessions.
inline constexpr std::size_t bound_page_size = 25;

/// Returns the sessions that cannot leave the primary, sorted by pid, and marks those that the
/// caller is to terminate. `idle_limit` is client_idle_limit_in_recovery.
std::vector<bound_session> select_bound_sessions(std::span<const session_facts> sessions,
                                                 const bound_query& query,
                                                 std::chrono::seconds idle_limit);

/// Removes the sessions that are missing from a `later` list, or have finished their transaction. A
/// blocking session stays blocking while it is listed, because a running statement may hide its
/// session state.
void keep_still_bound(std::vector<bound_session>& suspects, std::span<const bound_session> later);

/// Names up to `count_max` sessions, for an error message.
std::string describe_bound_sessions(std::span<const bound_session> sessions, int node,
                                    std::size_t count_max, std::string_view separator);

/// The messages between watchdog nodes. Decoding returns nullopt for malformed text.
std::string encode_bound_query(const bound_query& query);
std::optional<bound_query> decode_bound_query(std::string_view text);
std::string encode_bound_page(std::span<const bound_session> sessions);
std::optional<std::vector<bound_session>> decode_bound_page(std::string_view text);

}  // namespace pgtorii::core
