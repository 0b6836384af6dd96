#pragma once

#include "ha/consensus/watchdog_message.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace pgtorii::ha {

/// Begins the answer of a node that has reloaded, but needs a restart for some parameters. It is
/// also the message of the combined outcome if no node has failed.
inline constexpr const char* restart_required_mark = "restart required";

/// Tracks cluster-wide commands (`-s cluster`) at both ends: the sender repeats a command until it
/// is answered, and each receiver executes it once. No I/O.
class command_tracker {
public:
    using order = watchdog_protocol::order;
    using order_answer = watchdog_protocol::order_answer;

    /// `first_number` must be random, so that commands after a restart do not look like duplicates.
    explicit command_tracker(std::uint64_t first_number) : last_number_(first_number) {}

    /// Registers a command for the nodes in `others`, and returns its number.
    std::uint64_t issue(cluster_command what, const std::vector<int>& others);
    /// Stops tracking a command, whether or not it was answered.
    void forget(std::uint64_t number) { sent_.erase(number); }
    /// Returns the unanswered commands with their receivers. Messages can be lost, so the caller
    /// resends these periodically.
    std::vector<std::pair<int, order>> unanswered() const;
    void on_answer(int peer_id, const order_answer& what);
    bool is_unanswered(std::uint64_t number, int peer_id) const;
    /// Returns the error of each node on which this command has failed.
    std::map<int, std::string> refusals(std::uint64_t number) const;

    /// Returns the earlier answer to a duplicate command. If it returns nullopt, the caller
    /// executes the command and calls record_outcome().
    std::optional<order_answer> known_answer(int peer_id, const order& what) const;
    /// Records the outcome of a command and returns the answer to send. `refusal` is empty on
    /// success.
    order_answer record_outcome(int peer_id, const order& what, std::string refusal);

private:
    struct sent_command {
        cluster_command what;
        std::map<int, std::optional<std::string>> refusals;  // by node; nullopt until it answers
    };
    struct executed_command {
        int peer_id;
        order_answer answer;
    };
    static constexpr std::size_t executed_count_max = 64;

    std::uint64_t last_number_;
    std::map<std::uint64_t, sent_command> sent_;
    std::deque<executed_command> executed_;  // the newest last
};

}  // namespace pgtorii::ha
