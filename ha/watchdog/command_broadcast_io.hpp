#pragma once

#include "core/runtime/control/executor.hpp"
#include "ha/consensus/consensus.hpp"
#include "ha/view/refusal.hpp"
#include "ha/watchdog/command_tracker.hpp"
#include "ha/watchdog/watchdog_config.hpp"

#include <cstdint>
#include <functional>
#include <set>
#include <utility>

namespace pgtorii::ha {

/// Sends cluster-wide commands to the peers, and executes those that it receives. In a cluster-wide
/// shutdown no node exits before the last client has disconnected, because a node without a quorum
/// could not let its clients write. Control thread only.
class command_broadcast {
public:
    using sender = std::function<void(const watchdog_message&)>;
    /// Executes a command, and calls the function with its outcome, at once or later.
    using command_handler =
        std::function<void(cluster_command, const std::function<void(outcome)>&)>;

    /// `flush` processes the output of the consensus after each call to it. Both references must
    /// outlive this object.
    command_broadcast(runtime::executor home, consensus& machine, const watchdog_config& config,
                      sender send, std::function<void()> flush);
    /// Sets the handler of received commands. Call it before the first message.
    void serve(command_handler handler) { execute_ = std::move(handler); }

    /// Sends a command to all peers and waits for the live ones. An error names those that failed.
    runtime::awaitable<outcome> broadcast(cluster_command what);
    /// Handles commands and their answers, and ignores other messages.
    void on_message(const watchdog_message& message);
    /// Resends unanswered commands, because messages can be lost. Call it several times a second.
    void repeat();

    /// Returns true during a cluster-wide shutdown.
    bool is_cluster_shutdown() const { return stop_ != stop::own; }
    /// Call it when this node has no clients left. In a cluster-wide shutdown it waits until the
    /// peers have none either; on the node that the administrator contacted, until they have
    /// exited.
    runtime::awaitable<void> wait_for_others();
    /// Lets this node stop without waiting for its peers.
    void stop_alone() { stop_ = stop::own; }

private:
    /// Whether this node shuts down alone, together with its peers, or after them.
    enum class stop : std::uint8_t { own, with_others, after_others };

    void send_unanswered();
    bool is_awaited(std::uint64_t order) const;
    bool are_others_ready() const;
    outcome failures_of(std::uint64_t order) const;

    runtime::executor home_;
    consensus& consensus_;
    const watchdog_config& config_;
    sender send_;
    std::function<void()> flush_;
    command_handler execute_;
    command_tracker commands_;
    std::set<std::pair<int, std::uint64_t>> running_;  // commands in progress, by sender and number
    clock::time_point repeat_at_{};
    stop stop_ = stop::own;
};

}  // namespace pgtorii::ha
