#pragma once

#include "config/auth/ip_address.hpp"
#include "core/listen/listener.hpp"
#include "core/options/command_line.hpp"
#include "core/runtime/control/task_group.hpp"
#include "core/session/worker/hosted_session.hpp"
#include "ha/watchdog/watchdog_io.hpp"

#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace pgtorii::core {

/// Moves the watchdog's leadership and the virtual IP to another node when this one stops or
/// drains, or on request. Control thread only.
///
/// A connection cannot move with the address, and cannot be closed once the address is gone. So the
/// node serves until the open transactions have ended, disconnects the clients of the virtual IP,
/// and only then releases it.
class leader_handover {
public:
    /// A predicate that is called on the session's worker thread.
    using session_test = std::function<bool(hosted_session&)>;

    /// The parts of the process that a handover uses. They outlive it.
    struct process_parts {
        const std::shared_ptr<const config::settings>& settings;
        ha::watchdog& watchdog;
        const ha::shared_watchdog_report& report;
        const std::vector<listening_socket>& listeners;
        const std::optional<stop_mode>& stopping;
        std::function<ha::availability()> availability;
        std::function<bool()> is_failing_over;
        /// Applies the test to all sessions, and returns how many have passed it.
        std::function<runtime::awaitable<std::size_t>(session_test)> count_sessions;
    };

    /// How long the last transactions at the virtual IP may take, while new connections wait.
    static constexpr std::chrono::milliseconds grace_period{300};

    leader_handover(runtime::executor home, process_parts process);

    void start();
    runtime::awaitable<> stop();
    /// Advertises this node's availability to the watchdog. Call it when that has changed.
    void update();
    /// An impaired node cannot log in to the servers, and leads only if no other node can.
    void set_impaired(bool is_impaired);

    /// Starts a handover. With `waits`, returns only when it has ended.
    runtime::awaitable<ha::outcome> request(bool waits);
    /// Returns when this node is not the leader, or no other node can take over.
    runtime::awaitable<> prepare_stop();

private:
    runtime::awaitable<> run();
    ha::availability advertised_availability() const;
    ha::outcome refusal_reason() const;
    runtime::awaitable<ha::outcome> hand_over();
    runtime::awaitable<> wait_for_transactions(std::optional<config::ip_address> address);
    runtime::awaitable<> disconnect_clients();
    runtime::awaitable<std::size_t> signal_clients(std::uint32_t events);
    runtime::awaitable<> end_stranded_sessions();
    bool has_virtual_ip() const;
    bool is_fast_shutdown() const { return process_.stopping >= stop_mode::fast; }
    runtime::awaitable<> pause() const;

    process_parts process_;
    const std::optional<config::ip_address> address_;  // delegate_ip
    bool is_running_ = false;                          // a handover is in progress or requested
    bool is_impaired_ = false;
    // At shutdown, a running failover does not delay the handover.
    bool interrupts_failover_ = false;
    bool had_virtual_ip_ = false;  // this node has held the virtual IP since another node last led
    ha::outcome last_outcome_;
    runtime::timer wake_;
    runtime::task_group tasks_;
};

}  // namespace pgtorii::core
