#pragma once

#include "core/base/clock.hpp"
#include "ha/consensus/agreed_state.hpp"
#include "ha/consensus/watchdog_node_list.hpp"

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

/// A set of watchdog nodes, indexed by ID.
using watchdog_node_set = std::bitset<watchdog_node_count_max>;

/// The condition of a node's state file, which holds its term and vote.
enum class file_condition : std::uint8_t {
    intact,  ///< The file was read, or has been rebuilt from the peers.
    fresh,   ///< There is no file: this is the first start, or it was deleted.
    lost,    ///< The file was corrupt, or belonged to another node.
};

/// Whether a node takes clients. The leader should be a node with the lowest value.
enum class availability : std::uint8_t { serving, draining, starting, stopping };

/// Whether a leader in this state may take the virtual IP.
inline bool accepts_clients(availability state)
{
    return state <= availability::draining;
}

/// One watchdog node's latest health check result for one server.
struct server_report {
    enum class reachability : std::uint8_t { answers, refuses, unreachable };

    int node = 0;
    reachability found = reachability::answers;
    std::uint32_t failure_count = 0;  ///< Consecutive health checks that got no response.
    std::chrono::milliseconds age{};  ///< The time since the last probe.
    friend bool operator==(const server_report&, const server_report&) = default;
};

/// A change that an administrator or a node asks the leader to make.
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

/// An administrator's cluster-wide command, which each node executes locally.
enum class cluster_command : std::uint8_t {
    reload,
    rotate_log,
    stop_smart,
    stop_fast,
    stop_immediate,
};
inline bool is_stop(cluster_command what)
{
    return what >= cluster_command::stop_smart;
}

/// The bodies of messages between watchdog nodes. A timestamp is echoed in the reply, and is
/// meaningful only to the node that created it.
namespace watchdog_protocol {

/// Requests a vote, a pre-vote, or only the receiver's term and state.
struct election_request {
    enum class kind : std::uint8_t {
        state_query,  ///< Requests the receiver's term and state.
        pre_vote,     ///< Asks whether the receiver would vote for the sender in the next term.
        vote,         ///< Requests a vote in this term.
    };
    kind what = kind::state_query;
    clock::time_point asked_at{};
    state_id newest{};                ///< The version of the sender's state.
    std::uint64_t released_term = 0;  ///< The term whose leader has given up its lease, or 0.
    friend bool operator==(const election_request&, const election_request&) = default;
};

/// The response to an election_request.
struct answer {
    /// The kind of request that this answers.
    election_request::kind to = election_request::kind::state_query;
    clock::time_point asked_at{};
    bool is_granted = false;
    std::optional<agreed_state> state{};  ///< Set if it is newer than the requester's state.
    friend bool operator==(const answer&, const answer&) = default;
};

/// The leader sends this to all peers periodically.
struct heartbeat {
    clock::time_point sent_at{};
    state_id agreed{};  ///< The state that a majority has stored.
    /// The receiver may write to the primary of `grant_epoch` for this long after `grant_asked_at`.
    std::chrono::nanoseconds grant_length{};
    clock::time_point grant_asked_at{};
    std::uint64_t grant_epoch = 0;
    bool is_closed = false;  ///< Forbids writes, and revokes any earlier grant.
    /// Most nodes cannot reach these servers, so no node uses them.
    server_set unreachable_servers{};
    std::optional<agreed_state> state{};  ///< Set if the receiver has not stored it yet.
    friend bool operator==(const heartbeat&, const heartbeat&) = default;
};

struct heartbeat_answer {
    clock::time_point sent_at{};  ///< Echoes heartbeat::sent_at.
    state_id on_disk{};
    bool is_voter = false;  ///< The sender can vote, so its answer counts toward the quorum.
    bool has_grant = false;
    clock::time_point grant_asked_at{};  ///< Zero if the sender wants no write grant.
    std::vector<server_report> reports{};
    friend bool operator==(const heartbeat_answer&, const heartbeat_answer&) = default;
};

/// The leader steps down, and asks the receiver to start an election at once.
struct handover {
    friend bool operator==(const handover&, const handover&) = default;
};

struct proposal_request {
    std::uint64_t number = 0;  ///< Unique for the sender.
    proposal wanted{};
    friend bool operator==(const proposal_request&, const proposal_request&) = default;
};

struct proposal_answer {
    std::uint64_t number = 0;
    std::string refusal{};  ///< The error; empty if a majority has stored the change.
    friend bool operator==(const proposal_answer&, const proposal_answer&) = default;
};

struct shutdown_notice {
    friend bool operator==(const shutdown_notice&, const shutdown_notice&) = default;
};

/// A cluster-wide command. The node that received it from the administrator sends it to all peers.
struct order {
    std::uint64_t number = 0;  ///< Unique for the sender.
    cluster_command what = cluster_command::reload;
    friend bool operator==(const order&, const order&) = default;
};

struct order_answer {
    std::uint64_t number = 0;
    std::string refusal{};  ///< The error; empty if the command has finished or begun.
    friend bool operator==(const order_answer&, const order_answer&) = default;
};

/// The sender has no clients left in a cluster-wide shutdown. It keeps voting until its peers have
/// none either.
struct drained_notice {
    friend bool operator==(const drained_notice&, const drained_notice&) = default;
};

/// The sender's current capabilities. They are sent to all nodes when they change, and with each
/// state query. A node that sends this message also understands `succession`.
struct status {
    bool can_vote = false;
    bool can_lead = false;
    server_set unreachable{};  ///< The servers that the sender can't reach.
    /// Time since the sender last failed to set the virtual IP; nullopt if it has not failed.
    std::optional<clock::duration> vip_failure_age{};
    availability state = availability::serving;  ///< Omitted on the wire if `serving`.
    friend bool operator==(const status&, const status&) = default;
};

/// The leader steps down in favor of the receiver. Unlike with `handover`, its write grants stay
/// valid, and the receiver inherits them.
struct succession {
    watchdog_node_set holders{};     ///< The nodes that may still have a grant.
    clock::duration grant_length{};  ///< Until the last grant expires, on the sender's clock.
    friend bool operator==(const succession&, const succession&) = default;
};

}  // namespace watchdog_protocol

/// A message between two watchdog nodes.
struct watchdog_message {
    static constexpr std::size_t bytes_max = 64 * 1024;
    static constexpr std::size_t refusal_bytes_max = 1000;

    using election_request = watchdog_protocol::election_request;
    using answer = watchdog_protocol::answer;
    using heartbeat = watchdog_protocol::heartbeat;
    using heartbeat_answer = watchdog_protocol::heartbeat_answer;
    using handover = watchdog_protocol::handover;
    using proposal_request = watchdog_protocol::proposal_request;
    using proposal_answer = watchdog_protocol::proposal_answer;
    using shutdown_notice = watchdog_protocol::shutdown_notice;
    using order = watchdog_protocol::order;
    using order_answer = watchdog_protocol::order_answer;
    using drained_notice = watchdog_protocol::drained_notice;
    using status = watchdog_protocol::status;
    using succession = watchdog_protocol::succession;
    using body = std::variant<election_request, answer, heartbeat, heartbeat_answer, handover,
                              proposal_request, proposal_answer, shutdown_notice, order,
                              order_answer, drained_notice, status, succession>;

    int from = 0;
    int to = 0;
    std::uint64_t cluster = 0;  ///< agreed_state::cluster of the sender; zero: it has none yet.
    std::uint64_t members = 0;  ///< fingerprint_of() the sender's configured nodes.
    std::uint64_t term = 0;
    int priority = 1;
    file_condition memory = file_condition::intact;  ///< The condition of the sender's state file.
    bool is_witness = false;
    body content{};
    friend bool operator==(const watchdog_message&, const watchdog_message&) = default;
};

/// Returns true for the message types that nodes of the first release cannot read.
inline bool is_extension(const watchdog_message& message)
{
    return std::holds_alternative<watchdog_message::status>(message.content) ||
           std::holds_alternative<watchdog_message::succession>(message.content);
}

/// Converts a message for an older node that cannot read status::state. A sender that is not
/// serving then appears ineligible as leader.
watchdog_message without_availability(watchdog_message message);

/// The reason why a message could not be decoded, for the log.
struct decode_error {
    std::string_view cause;
};

/// Boost calls this when a result that holds an error is asked for its value.
[[noreturn]] inline void throw_exception_from_error(const decode_error& error,
                                                    const boost::source_location&)
{
    throw std::logic_error{std::string{error.cause}};
}

/// Serializes a message into at most watchdog_message::bytes_max bytes.
std::vector<std::byte> encode(const watchdog_message& message);

/// Reads one message that fills `input`. The sender is not trusted: every length and number is
/// checked, and nothing beyond the bounds of the types above is allocated.
boost::system::result<watchdog_message, decode_error>
decode_watchdog_message(std::span<const std::byte> input);

}  // namespace pgtorii::ha
