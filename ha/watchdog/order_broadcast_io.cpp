#include "ha/watchdog/order_broadcast_io.hpp"

#include "core/runtime/log.hpp"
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

constexpr clock::duration obedience_pause = 5ms;
/// A live peer answers well within this time.
constexpr clock::duration obedience_limit = 5s;
constexpr clock::duration repeat_period = 250ms;
constexpr clock::duration rest_period = 100ms;

}  // namespace

order_broadcast::order_broadcast(runtime::executor home, consensus& members,
                                 const watchdog_config& config, sender send,
                                 std::function<void()> obey_members)
    : home_(std::move(home)),
      members_(members),
      config_(config),
      send_(std::move(send)),
      obey_members_(std::move(obey_members)),
      orders_(std::random_device{}())
{
}

awaitable<outcome> order_broadcast::tell(member_order what)
{
    std::vector<int> others;
    for (const auto& each : members_.peers()) others.push_back(each.id);
    const auto number = orders_.give(what, others);
    if (is_stop(what)) stop_ = stop::after_others;
    send_unanswered();
    const auto until = clock::now() + obedience_limit;
    runtime::timer pause{home_};
    while (is_awaited(number) && clock::now() < until) {
        pause.expires_after(obedience_pause);
        const auto passed = co_await pause.async_wait(tuple_token);
        static_cast<void>(passed);
    }
    auto failures = failures_of(number);
    // A stop command stays pending, so that it reaches a peer that reconnects during the shutdown.
    if (!is_stop(what)) orders_.forget(number);
    co_return failures;
}

/// Returns true if a live peer has not answered yet.
bool order_broadcast::is_awaited(std::uint64_t order) const
{
    return std::ranges::any_of(members_.peers(), [&](const peer_sight& each) {
        return orders_.is_unanswered(order, each.id) && members_.is_there(each, boot_now());
    });
}

outcome order_broadcast::failures_of(std::uint64_t order) const
{
    auto reasons = orders_.refusals(order);
    for (const auto& each : members_.peers()) {
        if (orders_.is_unanswered(order, each.id) && members_.is_there(each, boot_now()))
            reasons[each.id] = "it did not respond";
    }
    if (reasons.empty()) return std::nullopt;
    std::string text;
    for (const auto& [member, reason] : reasons) {
        const auto& place = *config_.find(member);
        text += fmt::format("{}{}:{}: {}", text.empty() ? "" : "; ", place.hostname, place.wd_port,
                            reason);
    }
    const bool has_failed = std::ranges::any_of(
        reasons, [](const auto& each) { return !each.second.starts_with(restart_required_mark); });
    return refusal{.message =
                       has_failed ? "command failed on some watchdog nodes" : restart_required_mark,
                   .detail = text};
}

void order_broadcast::on_message(const member_message& message)
{
    if (const auto* const answer = std::get_if<member_message::order_answer>(&message.content))
        orders_.on_answer(message.from, *answer);
    const auto* const order = std::get_if<member_message::order>(&message.content);
    if (!order) return;
    if (const auto answer = orders_.known_answer(message.from, *order))
        return send_(members_.message_to(message.from, *answer));
    if (!running_.emplace(message.from, order->number).second) return;
    const auto& place = *config_.find(message.from);
    runtime::log::write(
        config::message_level::log, {},
        {.message = fmt::format("received cluster-wide command from watchdog node {}:{}",
                                place.hostname, place.wd_port)});
    if (is_stop(order->what)) stop_ = stop::with_others;
    obey_(order->what, [this, from = message.from, given = *order](const outcome& refused) {
        const auto why = !refused                  ? std::string{}
                         : refused->detail.empty() ? refused->message
                                                   : refused->detail;
        running_.erase({from, given.number});
        send_(members_.message_to(from, orders_.obeyed(from, given, why)));
    });
}

void order_broadcast::repeat()
{
    if (clock::now() >= repeat_at_) send_unanswered();
}

void order_broadcast::send_unanswered()
{
    repeat_at_ = clock::now() + repeat_period;
    for (const auto& [to, order] : orders_.unanswered()) send_(members_.message_to(to, order));
}

bool order_broadcast::are_others_ready() const
{
    return std::ranges::all_of(members_.peers(), [this](const peer_sight& each) {
        return stop_ == stop::after_others ? !members_.is_there(each, boot_now())
                                           : members_.is_at_rest(each, boot_now());
    });
}

awaitable<void> order_broadcast::wait_for_others()
{
    runtime::timer pause{home_};
    while (is_common_stop()) {
        members_.say_rest(boot_now());
        obey_members_();
        if (are_others_ready()) break;
        pause.expires_after(rest_period);
        const auto passed = co_await pause.async_wait(tuple_token);
        static_cast<void>(passed);
    }
}

}  // namespace pgtorii::ha
