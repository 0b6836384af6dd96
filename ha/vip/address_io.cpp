#include "ha/vip/address_io.hpp"

#include "core/runtime/control/subprocess.hpp"
#include "core/runtime/log/log.hpp"
#include "ha/vip/interface_address_io.hpp"

#include <algorithm>
#include <cerrno>
#include <net/if.h>
#include <utility>

namespace pgtorii::ha {
namespace {

using runtime::awaitable;

/// Returns the interface that has the virtual IP or would get it, or zero if that is unknown.
unsigned find_device(const address_config& config)
{
    if (config.binding) return ::if_nametoindex(config.binding->device.c_str());
    const auto held = list_addresses();
    if (!held) return 0;
    unsigned neighbor = 0;
    for (const auto& each : *held) {
        if (each.address == *config.address) return each.device_index;
        const auto network =
            config::ip_network::of_prefix(each.address, static_cast<unsigned>(each.prefix_bits));
        if (network && network->contains(*config.address)) neighbor = each.device_index;
    }
    return neighbor;
}
using runtime::tuple_token;

address_result result_from(error_code failure)
{
    address_result reply{.is_done = !failure};
    if (!failure) return reply;
    reply.cause = failure.message();
    reply.is_forbidden = failure.value() == EPERM || failure.value() == EACCES;
    return reply;
}

}  // namespace

virtual_address::virtual_address(boost::asio::io_context& control, const config::settings& settings,
                                 cache_clearer clear_cache)
    : home_(control.get_executor()),
      config_(address_config_of(settings)),
      clear_cache_(std::move(clear_cache)),
      plan_(config_),
      wake_(home_),
      released_(home_),
      tasks_(home_)
{
}

void virtual_address::start()
{
    plan_.start(clock::now());
    execute_orders();
    tasks_.spawn([this] { return work(); });
    if (config_.address) tasks_.spawn([this] { return watch_carrier(); });
}

void virtual_address::on_lease(clock::time_point until)
{
    plan_.on_lease(until, clock::now());
    execute_orders();
}

void virtual_address::give_up()
{
    plan_.give_up(clock::now());
    execute_orders();
}

awaitable<void> virtual_address::release(clock::time_point until)
{
    give_up();
    while (!plan_.is_released() && !tasks_.is_stopped() && clock::now() < until) {
        released_.expires_at(until);
        const auto woken = co_await released_.async_wait(tuple_token);
        static_cast<void>(woken);
    }
}

address_report virtual_address::report() const
{
    const bool lacks_carrier = !device_without_carrier_.empty();
    return {.step = plan_.at(),
            .is_escalated = plan_.is_escalated(),
            .failure = lacks_carrier && plan_.is_escalated()
                           ? "interface " + device_without_carrier_ + " has no carrier"
                           : plan_.failure(),
            .has_failed_to_set = plan_.has_failed_to_set(),
            .lacks_carrier = lacks_carrier};
}

/// Runs the timers of the virtual IP's state machine.
awaitable<void> virtual_address::work()
{
    for (;;) {
        wake_.expires_at(plan_.wake_at());
        const auto woken = co_await wake_.async_wait(tuple_token);
        static_cast<void>(woken);
        plan_.step(clock::now());
        execute_orders();
    }
}

/// The watchdog nodes may talk over another network, and would not notice this failure.
awaitable<void> virtual_address::watch_carrier()
{
    runtime::timer pause{home_};
    for (unsigned device_index = 0;;) {
        if (plan_.is_escalated() || device_index == 0) {
            if (const auto found = find_device(config_); found != 0) device_index = found;
        }
        if (device_index != 0) device_without_carrier_ = device_without_carrier(device_index);
        pause.expires_after(std::chrono::seconds{1});
        const auto woken = co_await pause.async_wait(tuple_token);
        static_cast<void>(woken);
    }
}

/// Runs the actions that the state machine has requested. Kernel requests complete synchronously,
/// and may lead to further actions.
void virtual_address::execute_orders()
{
    for (auto orders = plan_.take_orders(); !orders.empty(); orders = plan_.take_orders())
        for (auto& each : orders) carry_out(std::move(each));
    for (const auto& each : plan_.take_log()) {
        runtime::log::write(each.level, {},
                            {.message = each.message, .detail = each.detail, .hint = each.hint});
    }
    if (plan_.is_released()) released_.cancel();
    if (plan_.wake_at() != wake_.expiry()) wake_.cancel();
}

void virtual_address::carry_out(address_order order)
{
    if (order.what == address_order::kind::command)
        tasks_.spawn([this, order = std::move(order)] { return run_command(order); });
    else
        plan_.on_result(order.id, result_of(order), clock::now());
}

awaitable<void> virtual_address::run_command(address_order order)
{
    const auto exit_status =
        co_await runtime::run_shell(home_, {.text = order.text, .time_limit = order.limit});
    if (tasks_.is_stopped()) co_return;
    address_result result{.is_done = exit_status.succeeded()};
    if (!result.is_done) result.cause = exit_status.text_of_failure();
    plan_.on_result(order.id, result, clock::now());
    execute_orders();
}

address_result virtual_address::result_of(const address_order& order) const
{
    switch (order.what) {
    case address_order::kind::clear_cache: clear_cache_(); break;
    case address_order::kind::set: {
        const bool was_present = check().is_present;
        auto reply = result_from(set_address(*config_.address, *config_.binding, order.lifetime));
        reply.is_present = was_present;
        return reply;
    }
    case address_order::kind::remove:
        return result_from(remove_address(*config_.address, *config_.binding));
    case address_order::kind::announce:
        return result_from(announce_address(*config_.address, config_.binding->device));
    case address_order::kind::check: return check();
    case address_order::kind::command: break;
    }
    return {.is_done = true};
}

address_result virtual_address::check() const
{
    const auto held = list_addresses();
    if (!held) return result_from(held.error());
    address_result reply{.is_done = true};
    const auto ours = std::ranges::find_if(*held, [this](const assigned_address& each) {
        return each.address == config_.address && !each.is_unusable;
    });
    if (ours == held->end()) return reply;
    reply.is_present = true;
    reply.is_permanent = !ours->lifetime;
    reply.label = ours->label;
    return reply;
}

}  // namespace pgtorii::ha
