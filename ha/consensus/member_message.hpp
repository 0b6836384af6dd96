#pragma once

#include "core/base/clock.hpp"
#include "ha/consensus/agreed_state.hpp"
#include "ha/consensus/member_list.hpp"

#include <boost/system/result.hpp>

#include <bitset>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace pgtorii::ha {

/// Some of the watchdog nodes, by their ids.
using member_set = std::bitset<member_count_max>;

/// What a member still knows of what it has promised.
enum class recall : std::uint8_t {
    whole,  ///< All of it: its file was read, and is written.
    fresh,  ///< It has no file: the first start, or the file was deleted.
    lost,   ///< Its file was damaged, or another member's.
};

/// Whether a node takes clients. The leader should be a node with the lowest value.
enum class availability : std::uint8_t { serving, draining, starting, stopping };

/// Whether a leader in this state may take the virtual IP.
inline bool accepts_clients(availability state)
{
    return state <= availability::draining;
}

/// What one member has seen of one server, at its last looks.
struct server_report {
    enum class finding : std::uint8_t { answers, refuses, unreachable };

    int node = 0;
    finding found = finding::answers;
    std::uint32_t failure_count = 0;  ///< Rounds of checks in a row that have found nobody.
    std::chrono::milliseconds age{};  ///< Since the last look ended.
    friend bool operator==(const server_report&, const server_report&) = default;
};

/// What an administrator, or a member by itself, wants to be decided.
struct proposal {
    enum class kind : std::uint8_t {
        detach,
        attach,
        promote,
        fail_back,
        pause,
        resume,
        adopt_slot
    };

    kind what = kind::detach;
    int node = -1;
    bool is_forced = false;
    friend bool operator==(const proposal&, const proposal&) = default;
};

/// What an administrator wants all members to do, each for itself.
enum class member_order : std::uint8_t {
    reload,
    rotate_log,
    stop_smart,
    stop_fast,
    stop_immediate,
};
inline bool is_stop(member_order what)
{
    return what >= member_order::stop_smart;
}

/// What members say to each other. Times of a clock go there and back, and mean something to their
/// sender only.
namespace member_talk {

/// Asks for a vote, or only what the receiver knows.
struct question {
    enum class kind : std::uint8_t {
        look,      ///< Who are you, and what do you know?
        pre_vote,  ///< Would you vote for me in the next term?
        vote,      ///< Vote for me in this term.
    };
    kind what = kind::look;
    clock::time_point asked_at{};
    state_id newest{};           ///< That the sender has.
    std::uint64_t released = 0;  ///< The leader of this term has given up all that it held.
    friend bool operator==(const question&, const question&) = default;
};

struct answer {
    question::kind to = question::kind::look;
    clock::time_point asked_at{};
    bool is_granted = false;
    std::optional<agreed_state> state{};  ///< When it is newer than the asking member's.
    friend bool operator==(const answer&, const answer&) = default;
};

/// From the leader to all, again and again.
struct heartbeat {
    clock::time_point sent_at{};
    state_id agreed{};  ///< A majority has it on disk.
    /// The receiver may write to the primary of `epoch` until so long after it asked.
    std::chrono::nanoseconds grant_length{};
    clock::time_point grant_asked_at{};
    std::uint64_t grant_epoch = 0;
    bool is_closed = false;               ///< It may not, even if it had a grant.
    server_set missed{};                  ///< Most members can't reach these: no gate uses them.
    std::optional<agreed_state> state{};  ///< When the receiver doesn't have it.
    friend bool operator==(const heartbeat&, const heartbeat&) = default;
};

struct heartbeat_answer {
    clock::time_point sent_at{};  ///< Of the heartbeat.
    state_id on_disk{};
    bool counts = false;  ///< The sender votes, and keeps its promises.
    bool has_grant = false;
    clock::time_point grant_asked_at{};  ///< The epoch of the clock: it wants none.
    std::vector<server_report> reports{};
    friend bool operator==(const heartbeat_answer&, const heartbeat_answer&) = default;
};

/// The leader stops: the receiver is to take its place at once.
struct handover {
    friend bool operator==(const handover&, const handover&) = default;
};

struct proposal_request {
    std::uint64_t number = 0;  ///< Among those of its sender.
    proposal wanted{};
    friend bool operator==(const proposal_request&, const proposal_request&) = default;
};

struct proposal_answer {
    std::uint64_t number = 0;
    std::string refusal{};  ///< Empty: a majority has it on disk.
    friend bool operator==(const proposal_answer&, const proposal_answer&) = default;
};

struct farewell {
    friend bool operator==(const farewell&, const farewell&) = default;
};

/// From the member that an administrator has asked to all others.
struct order {
    std::uint64_t number = 0;  ///< Among those of its sender.
    member_order what = member_order::reload;
    friend bool operator==(const order&, const order&) = default;
};

struct order_answer {
    std::uint64_t number = 0;
    std::string refusal{};  ///< Empty: it is done, or has begun.
    friend bool operator==(const order_answer&, const order_answer&) = default;
};

/// All members are to stop, and the sender has no clients left. It votes until the others are so
/// far, too.
struct rest {
    friend bool operator==(const rest&, const rest&) = default;
};

/// What the sender can do at present. It is sent to all nodes when it changes, and with each look.
/// A node that sends it also understands `succession`.
struct status {
    bool can_vote = false;
    bool can_lead = false;
    server_set unreachable{};  ///< The servers that the sender can't reach.
    /// Time since the sender last failed to set the virtual IP; nullopt if it has not failed.
    std::optional<clock::duration> vip_failure_age{};
    availability state = availability::serving;  ///< Only another value is encoded.
    friend bool operator==(const status&, const status&) = default;
};

/// As `handover`, but the grants stay valid, and the receiver must count them as its own.
struct succession {
    member_set holders{};            ///< The nodes that may still have a grant.
    clock::duration grant_length{};  ///< On the sender's clock, until the last of them ends.
    friend bool operator==(const succession&, const succession&) = default;
};

}  // namespace member_talk

/// One message from a member to another.
struct member_message {
    static constexpr std::size_t bytes_max = 64 * 1024;
    static constexpr std::size_t refusal_bytes_max = 1000;

    using question = member_talk::question;
    using answer = member_talk::answer;
    using heartbeat = member_talk::heartbeat;
    using heartbeat_answer = member_talk::heartbeat_answer;
    using handover = member_talk::handover;
    using proposal_request = member_talk::proposal_request;
    using proposal_answer = member_talk::proposal_answer;
    using farewell = member_talk::farewell;
    using order = member_talk::order;
    using order_answer = member_talk::order_answer;
    using rest = member_talk::rest;
    using status = member_talk::status;
    using succession = member_talk::succession;
    using body =
        std::variant<question, answer, heartbeat, heartbeat_answer, handover, proposal_request,
                     proposal_answer, farewell, order, order_answer, rest, status, succession>;

    int from = 0;
    int to = 0;
    std::uint64_t cluster = 0;  ///< agreed_state::cluster of the sender; zero: it has none yet.
    std::uint64_t members = 0;  ///< fingerprint_of() its configured list.
    std::uint64_t term = 0;
    int priority = 1;
    recall memory = recall::whole;
    bool is_witness = false;
    body content{};
    friend bool operator==(const member_message&, const member_message&) = default;
};

/// Nodes of the first release can't read such a message: see reads_extensions().
inline bool is_extension(const member_message& message)
{
    return std::holds_alternative<member_message::status>(message.content) ||
           std::holds_alternative<member_message::succession>(message.content);
}

/// Returns the message for a node that can't read status::state: see reads_availability().
member_message without_availability(member_message message);

/// Why bytes are no message: for the log.
struct unreadable {
    std::string_view cause;
};

/// Boost calls this when a result that holds an error is asked for its value.
[[noreturn]] inline void throw_exception_from_error(const unreadable& error,
                                                    const boost::source_location&)
{
    throw std::logic_error{std::string{error.cause}};
}

/// At most bytes_max bytes.
std::vector<std::byte> encode(const member_message& message);

/// Reads one message that fills `input`. The sender is not trusted: every length and number is
/// checked, and nothing beyond the bounds of the types above is allocated.
boost::system::result<member_message, unreadable>
decode_member_message(std::span<const std::byte> input);

}  // namespace pgtorii::ha
