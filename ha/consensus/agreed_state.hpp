#pragma once

#include "ha/view/basic_record.hpp"

#include <bitset>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::ha {

/// The version of a replicated state. Versions are ordered by term, then by number.
struct state_id {
    std::uint64_t term = 0;    ///< The term of the leader that wrote it; zero if no leader did.
    std::uint64_t number = 0;  ///< Grows with each decision.
    auto operator<=>(const state_id&) const = default;
};

/// Larger terms and state numbers are rejected, so incrementing them cannot overflow.
inline constexpr std::uint64_t term_max = std::uint64_t{1} << 62;

/// The replicated status of one backend server.
struct agreed_server {
    enum class attachment : std::uint8_t { attached, detached, disallowed };
    enum class reason : std::uint8_t {
        none,
        administrator,
        failure,
        stale_timeline,
        follow_primary
    };

    attachment attachment_state = attachment::attached;
    reason why = reason::none;
    int requested_by = -1;  ///< The watchdog node that requested this status.
    friend bool operator==(const agreed_server&, const agreed_server&) = default;
};

/// The part of a running failover or switchover that must survive a change of leader.
struct agreed_plan {
    enum class kind : std::uint8_t { none, failover, switchover };
    enum class progress : std::uint8_t { started, done, failed };
    struct step {
        std::string name;  ///< One word.
        progress step_status = progress::started;
        std::string result{};
        friend bool operator==(const step&, const step&) = default;
    };

    kind what = kind::none;
    int target = -1;         ///< The old primary. The candidate is in agreed_state::memory.
    std::string evidence{};  ///< The reason for the plan.
    std::vector<step> steps{};
    friend bool operator==(const agreed_plan&, const agreed_plan&) = default;
};

/// A set of backend servers, indexed by node ID.
using server_set = std::bitset<128>;

/// The state that the watchdog nodes replicate. There is no log: each decision is a complete new
/// state with the next number.
struct agreed_state {
    static constexpr std::size_t server_count_max = server_set{}.size();
    static constexpr std::size_t step_count_max = 32;
    static constexpr std::size_t text_bytes_max = 200;         ///< The limit for each string.
    static constexpr std::size_t total_bytes_max = 48 * 1024;  ///< The limit when serialized.

    state_id id;
    /// The cluster ID: a hash of the watchdog nodes that were configured at the first election.
    std::uint64_t cluster = 0;
    /// The epoch, the primary and the candidate, which every version of pgtorii can read.
    basic_record memory;
    std::uint64_t system_identifier = 0;
    std::uint32_t timeline = 0;
    std::uint64_t switch_lsn = 0;  ///< Where the primary's timeline began.
    /// The primary is being replaced, so no node may write to it, under any leader.
    bool is_closed = false;
    std::vector<agreed_server> servers;  ///< Index is the node id.
    agreed_plan plan;
    friend bool operator==(const agreed_state&, const agreed_state&) = default;
};

/// Returns true if a promotion was ordered and its outcome is not known yet.
inline bool is_promoting(const agreed_state& state)
{
    return state.is_closed && state.plan.what == agreed_plan::kind::failover;
}

/// Serializes the state as lines of a name and values, for the state file and for messages. Strings
/// are truncated to text_bytes_max, and their control characters become spaces.
std::string text_of(const agreed_state& state);

/// Parses a state from the start of `rest` and consumes it. Returns nullopt if the state is
/// incomplete or exceeds a limit.
std::optional<agreed_state> take_agreed_state(std::string_view& rest);

}  // namespace pgtorii::ha
