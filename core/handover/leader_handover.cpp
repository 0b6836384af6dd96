#include "core/handover/leader_handover.hpp"

#include "core/base/counted.hpp"
#include "core/handover/address_clients.hpp"
#include "core/runtime/log/log.hpp"
#include "ha/vip/interface_address_io.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace pgtorii::core {

using runtime::awaitable;
using runtime::tuple_token;

namespace {

constexpr std::chrono::milliseconds handover_check_period{250};
constexpr std::chrono::milliseconds handover_poll_period{10};
/// How long a stopping leader waits for a node that can take over. In a rolling restart, the only
/// possible successor may just have been started.
constexpr std::chrono::seconds successor_wait_limit{2};
/// A transaction younger than this is expected to end within the handover's grace_period.
constexpr std::chrono::milliseconds short_transaction_age{100};
/// How long terminated sessions get to send their error.
constexpr std::chrono::milliseconds termination_wait_limit{200};
/// Replaces the grace period if all open transactions are younger than this.
constexpr std::chrono::milliseconds steady_load_grace{750};
constexpr int forwarding_rounds = 5;  // how often held SYN packets are sent to the new leader

void log_handover(std::string_view message, std::string_view detail = {})
{
    runtime::log::write(config::message_level::log, {}, {.message = message, .detail = detail});
}

std::string handover_reason(ha::availability state)
{
    switch (state) {
    case ha::availability::serving: break;
    case ha::availability::draining: return "it is draining";
    case ha::availability::starting: return "it is starting up";
    case ha::availability::stopping: return "it is shutting down";
    }
    return "an administrator has requested a handover";
}

}  // namespace

leader_handover::leader_handover(runtime::executor home, process_parts process)
    : process_(std::move(process)),
      address_(config::ip_address::parse(process_.settings->delegate_ip)),
      wake_(home),
      tasks_(home)
{
}

void leader_handover::start()
{
    update();
    tasks_.spawn([this] { return run(); });
}

awaitable<> leader_handover::stop()
{
    tasks_.stop();
    co_await tasks_.join();
}

void leader_handover::update()
{
    process_.watchdog.set_availability(advertised_availability());
    wake_.cancel();
}

void leader_handover::set_impaired(bool is_impaired)
{
    if (std::exchange(is_impaired_, is_impaired) != is_impaired) update();
}

/// The other nodes treat an impaired node as a draining one: it leads only if no other can.
ha::availability leader_handover::advertised_availability() const
{
    const auto state = process_.availability();
    return is_impaired_ && state == ha::availability::serving ? ha::availability::draining : state;
}

awaitable<ha::outcome> leader_handover::request(bool waits)
{
    if (!is_running_) {
        if (auto refused = refusal_reason()) co_return refused;
        is_running_ = true;
        wake_.cancel();
    }
    if (!waits) co_return std::nullopt;
    while (is_running_) co_await pause();
    co_return last_outcome_;
}

awaitable<> leader_handover::prepare_stop()
{
    interrupts_failover_ = true;
    const auto& watchdog = process_.watchdog;
    const auto limit = clock::now() + successor_wait_limit;
    while (process_.stopping != stop_mode::immediate) {
        if (!is_running_ && (!watchdog.can_decide() || watchdog.is_cluster_shutdown())) break;
        if (const auto refused = co_await request(false);
            refused && (!has_virtual_ip() || clock::now() >= limit)) {
            log_handover("shutting down without a handover", refused->detail);
            break;
        }
        co_await pause();
    }
}

awaitable<> leader_handover::run()
{
    for (;;) {
        co_await end_stranded_sessions();
        if (advertised_availability() != ha::availability::serving) co_await request(false);
        if (is_running_) last_outcome_ = co_await hand_over();
        is_running_ = false;
        wake_.expires_after(handover_check_period);
        (void)co_await wake_.async_wait(tuple_token);
    }
}

/// Returns why there can be no handover now.
ha::outcome leader_handover::refusal_reason() const
{
    const auto refuse = [](std::string why) {
        return ha::refusal{.message = "could not hand over the leadership",
                           .detail = std::move(why)};
    };
    const auto& watchdog = process_.watchdog;
    if (!watchdog.can_decide()) {
        const auto report = process_.report.get();
        const auto* const leader = report.find(report.leader);
        if (!leader || leader->id == report.self) return refuse("The watchdog has no leader.");
        return refuse(fmt::format("This node is not the leader. Send the command to node {} ({}).",
                                  leader->id, leader->hostname));
    }
    if (watchdog.is_cluster_shutdown()) return refuse("All watchdog nodes are shutting down.");
    if (!interrupts_failover_ && process_.is_failing_over())
        return refuse("A failover, a switchover or one of their commands is in progress.");
    if (!watchdog.has_successor()) return refuse("No other watchdog node can take over.");
    return std::nullopt;
}

awaitable<ha::outcome> leader_handover::hand_over()
{
    const auto why = is_impaired_ ? "its logins fail" : handover_reason(process_.availability());
    log_handover(fmt::format("this watchdog node hands over the leadership: {}", why));
    co_await pause();  // the reply to the handover command may need the virtual IP
    const bool is_local = has_virtual_ip();
    const auto settings = process_.settings;
    // Commands may move an address that NAT translates before it reaches this host. Any session may
    // be using such an address.
    if (is_local)
        co_await wait_for_transactions(address_);
    else if (!settings->delegate_ip.empty() || !settings->wd_escalation_command.empty())
        co_await wait_for_transactions(std::nullopt);
    if (auto refused = refusal_reason()) {
        log_handover(refused->message, refused->detail);
        co_return refused;
    }
    std::optional<connection_hold> hold;
    if (is_local) {
        hold.emplace(process_.listeners, *address_, settings->port);
        co_await disconnect_clients();
    }
    if (co_await process_.watchdog.transfer_leadership(why)) {
        // SYN packets keep arriving here until the other hosts have received the gratuitous ARP.
        for (int i = 0; hold && i < forwarding_rounds && !has_virtual_ip(); ++i) {
            co_await pause();
            hold->forward();
        }
        co_return std::nullopt;
    }
    co_return ha::refusal{.message = "no other watchdog node has become the leader",
                          .detail = "This node has stepped down, and an election follows."};
}

/// Waits for the transactions that are open now, and for a moment at which the later ones are all
/// short. Without an address, the sessions of all addresses count.
awaitable<> leader_handover::wait_for_transactions(std::optional<config::ip_address> address)
{
    const auto begun = clock::now();
    while (!is_fast_shutdown() && clock::now() < begun + process_.settings->shutdown_timeout) {
        const auto since = std::max(begun, clock::now() - short_transaction_age);
        const session_test is_awaited = [address, since](hosted_session& session) {
            return session.is_busy_since(since) &&
                   (!address || local_address_of(session.socket()) == address);
        };
        if (co_await process_.count_sessions(is_awaited) == 0) break;
        co_await pause();
    }
}

awaitable<> leader_handover::disconnect_clients()
{
    // A transaction that is old already is unlikely to end soon. Under a steady load of younger
    // ones, wait as long as possible without holding new connections for more than a second.
    const session_test is_old =
        [address = address_, since = clock::now() - steady_load_grace](hosted_session& session) {
            return session.is_busy_since(since) && local_address_of(session.socket()) == address;
        };
    const auto old_count = co_await process_.count_sessions(is_old);
    auto limit = clock::now() + (old_count > 0 ? grace_period : steady_load_grace);
    do {
        co_await pause();  // a client may be on its way from the listen backlog to a worker
        if (is_fast_shutdown() || clock::now() >= limit) break;
    } while (co_await signal_clients(event_finish) > 0);
    auto left = co_await signal_clients(event_end | event_stop);
    if (left > 0)
        log_handover(fmt::format("terminating {} at the virtual IP", counted(left, "session")));
    limit = clock::now() + termination_wait_limit;
    while (left > 0 && clock::now() < limit) {
        co_await pause();
        left = co_await signal_clients(event_end | event_stop);
    }
}

/// Wakes the sessions that are connected to the virtual IP, and returns their number.
awaitable<std::size_t> leader_handover::signal_clients(std::uint32_t events)
{
    return process_.count_sessions([address = address_, events](hosted_session& session) {
        if (local_address_of(session.socket()) != address) return false;
        session.wake(events);
        return true;
    });
}

/// Ends the sessions of a virtual IP that has moved without a handover. They would keep their locks
/// until TCP keepalive ends them.
awaitable<> leader_handover::end_stranded_sessions()
{
    if (process_.watchdog.can_decide()) had_virtual_ip_ = had_virtual_ip_ || has_virtual_ip();
    if (!had_virtual_ip_ || !process_.watchdog.is_following() || has_virtual_ip()) co_return;
    had_virtual_ip_ = false;
    if (const auto count = co_await signal_clients(event_end | event_stop); count > 0) {
        log_handover(fmt::format("terminating {} because the virtual IP has moved",
                                 counted(count, "session")));
    }
}

bool leader_handover::has_virtual_ip() const
{
    if (!address_) return false;
    const auto held = ha::list_addresses();
    return held && std::ranges::any_of(*held, [this](const ha::assigned_address& each) {
               return each.address == address_;
           });
}

awaitable<> leader_handover::pause() const
{
    runtime::timer timer{tasks_.home(), handover_poll_period};
    (void)co_await timer.async_wait(tuple_token);
}

}  // namespace pgtorii::core
