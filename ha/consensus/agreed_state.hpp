#pragma once

#include "ha/view/failover_memory.hpp"

#include <bitset>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::ha {

/// Which of two states is newer: the one of the later term, then the one with the higher number.
struct state_id {
    std::uint64_t term = 0;    ///< In which a leader wrote it. Zero: no leader did.
    std::uint64_t number = 0;  ///< Grows with each decision.
    auto operator<=>(const state_id&) const = default;
};

/// Terms and numbers above this are refused: one can always be added to them.
inline constexpr std::uint64_t term_max = std::uint64_t{1} << 62;

/// What the members have decided about one server.
struct agreed_server {
    enum class standing : std::uint8_t { attached, detached, disallowed };
    enum class reason : std::uint8_t { none, administrator, failure, stale_timeline, follow };

    standing is = standing::attached;
    reason why = reason::none;
    int said_by = -1;  ///< The member that asked for it.
    friend bool operator==(const agreed_server&, const agreed_server&) = default;
};

/// The failover or switchover that is under way, as far as it must outlive its leader.
struct agreed_plan {
    enum class kind : std::uint8_t { none, failover, switchover };
    enum class progress : std::uint8_t { started, done, failed };
    struct step {
        std::string name;  ///< One word.
        progress how = progress::started;
        std::string result{};
        friend bool operator==(const step&, const step&) = default;
    };

    kind what = kind::none;
    int target = -1;         ///< The old primary. The candidate stands in agreed_state::plan.
    std::string evidence{};  ///< Why.
    std::vector<step> steps{};
    friend bool operator==(const agreed_plan&, const agreed_plan&) = default;
};

/// Some of the servers, by their node ids.
using server_set = std::bitset<128>;

/// All that the members of the watchdog agree on. A decision is a new state with the next number:
/// there is no log.
struct agreed_state {
    static constexpr std::size_t server_count_max = server_set{}.size();
    static constexpr std::size_t step_count_max = 32;
    static constexpr std::size_t text_bytes_max = 200;         ///< Of each text in it.
    static constexpr std::size_t total_bytes_max = 48 * 1024;  ///< Of text_of().

    state_id id;
    std::uint64_t cluster = 0;  ///< The members that founded it, as fingerprint_of() them.
    failover_memory memory;     ///< Epoch, primary and candidate, as one pgtorii alone keeps them.
    std::uint64_t system_identifier = 0;
    std::uint32_t timeline = 0;
    std::uint64_t switch_lsn = 0;  ///< Where the primary's timeline began.
    /// No gate may write to the primary, whoever leads: a plan is between two primaries.
    bool is_closed = false;
    std::vector<agreed_server> servers;  ///< Index is the node id.
    agreed_plan plan;
    friend bool operator==(const agreed_state&, const agreed_state&) = default;
};

/// A server was told to take the place of the primary, and it isn't known that it has.
inline bool is_promoting(const agreed_state& state)
{
    return state.is_closed && state.plan.what == agreed_plan::kind::failover;
}

/// Lines of a name and values, for the file and for messages. Texts are cut to text_bytes_max, and
/// control characters in them become spaces.
std::string text_of(const agreed_state& state);

/// Takes the lines of a state off the head of `rest`. Returns nullopt if they are not whole, or
/// if a bound is passed.
std::optional<agreed_state> take_agreed_state(std::string_view& rest);

}  // namespace pgtorii::ha
