#include "ha/watchdog/command_broadcast_io.hpp"

#include "core/runtime/log/log.hpp"
#include "ha/view/boot_clock.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <random>
#include <string>
#include <utility>
#include <vector>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;
using runtime::awaitable;
using runtime::tuple_token;

constexpr clock::duration broadcast_poll_period = 5ms;
/// A live peer answers well within this time.
constexpr clock::duration broadcast_timeout = 5s;
constexpr clock::duration repeat_period = 250ms;
constexpr clock::duration drained_notice_period = 100ms;

}  // namespace

command_broadcast::command_broadcast(runtime::executor home, consensus& machine,
                                     const watchdog_config& config, sender send,
                                     std::function<void()> flush)
    : home_(std::move(home)),
      consensus_(machine),
      config_(config),
      send_(std::move(send)),
      flush_(std::move(flush)),
      commands_(std::random_device{}())
{
}

awaitable<outcome> command_broadcast::broadcast(cluster_command what)
{
    std::vector<int> others;
    for (const auto& each : consensus_.peers()) others.push_back(each.id);
    const auto number = commands_.issue(what, others);
    if (is_stop(what)) stop_ = stop::after_others;
    send_unanswered();
    const auto until = clock::now() + broadcast_timeout;
    runtime::timer pause{home_};
    while (is_awaited(number) && clock::now() < until) {
        pause.expires_after(broadcast_poll_period);
        const auto passed = co_await pause.async_wait(tuple_token);
        static_cast<void>(passed);
    }
    auto failures = failures_of(number);
    // A stop command stays pending, so that it reaches a peer that reconnects during the shutdown.
    if (!is_stop(what)) commands_.forget(number);
    co_return failures;
}

/// Returns true if a live peer has not answered yet.
bool command_broadcast::is_awaited(std::uint64_t order) const
{
    return std::ranges::any_of(consensus_.peers(), [&](const peer_status& each) {
        return commands_.is_unanswered(order, each.id) && consensus_.is_alive(each, boot_now());
    });
}

outcome command_broadcast::failures_of(std::uint64_t order) const
{
    auto reasons = commands_.refusals(order);
    for (const auto& each : consensus_.peers()) {
        if (commands_.is_unanswered(order, each.id) && consensus_.is_alive(each, boot_now()))
            reasons[each.id] = "it did not respond";
    }
    if (reasons.empty()) return std::nullopt;
    std::string text;
    for (const auto& [peer_id, reason] : reasons) {
        const auto& endpoint = *config_.find(peer_id);
        text += fmt::format("{}{}:{}: {}", text.empty() ? "" : "; ", endpoint.hostname,
                            endpoint.wd_port, reason);
    }
    const bool has_failed = std::ranges::any_of(
        reasons, [](const auto& each) { return !each.second.starts_with(restart_required_mark); });
    return refusal{.message =
                       has_failed ? "command failed on some watchdog nodes" : restart_required_mark,
                   .detail = text};
}

void command_broadcast::on_message(const watchdog_message& message)
{
    if (const auto* const answer = std::get_if<watchdog_message::order_answer>(&message.content))
        commands_.on_answer(message.from, *answer);
    const auto* const order = std::get_if<watchdog_message::order>(&message.content);
    if (!order) return;
    if (const auto answer = commands_.known_answer(message.from, *order))
        return send_(consensus_.message_to(message.from, *answer));
    if (!running_.emplace(message.from, order->number).second) return;
    const auto& endpoint = *config_.find(message.from);
    runtime::log::write(
        config::message_level::log, {},
        {.message = fmt::format("received cluster-wide command from watchdog node {}:{}",
                                endpoint.hostname, endpoint.wd_port)});
    if (is_stop(order->what)) stop_ = stop::with_others;
    execute_(order->what, [this, from = message.from, given = *order](const outcome& refused) {
        const auto why = !refused                  ? std::string{}
                         : refused->detail.empty() ? refused->message
                                                   : refused->detail;
        running_.erase({from, given.number});
        send_(consensus_.message_to(from, commands_.record_outcome(from, given, why)));
    });
}

void command_broadcast::repeat()
{
    if (clock::now() >= repeat_at_) send_unanswered();
}

void command_broadcast::send_unanswered()
{
    repeat_at_ = clock::now() + repeat_period;
    for (const auto& [to, order] : commands_.unanswered()) send_(consensus_.message_to(to, order));
}

bool command_broadcast::are_others_ready() const
{
    return std::ranges::all_of(consensus_.peers(), [this](const peer_status& each) {
        return stop_ == stop::after_others ? !consensus_.is_alive(each, boot_now())
                                           : consensus_.is_drained(each, boot_now());
    });
}

awaitable<void> command_broadcast::wait_for_others()
{
    runtime::timer pause{home_};
    while (is_cluster_shutdown()) {
        consensus_.announce_drained(boot_now());
        flush_();
        if (are_others_ready()) break;
        pause.expires_after(drained_notice_period);
        const auto passed = co_await pause.async_wait(tuple_token);
        static_cast<void>(passed);
    }
}

}  // namespace pgtorii::ha
