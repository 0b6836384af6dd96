#include "core/watchdog_acceptor.hpp"

#include "core/accepting.hpp"
#include "core/runtime/log.hpp"

#include <fmt/format.h>

#include <utility>

namespace pgtorii::core {

member_door::member_door(runtime::executor home, const ha::watchdog_config& config,
                         ha::watchdog& inside)
    : inside_(inside),
      tasks_(home)
{
    auto sockets =
        listening_socket::open_tcp(config.listen_addresses, config.listen_port, steady_backlog);
    if (sockets.opened.empty()) {
        const auto* const cause =
            sockets.failures.empty() ? "it has no address" : sockets.failures.front().what();
        throw listen_failure{fmt::format("the watchdog can't listen: {}", cause),
                             "wd_listen_address names this host's own address, if hostnameN is "
                             "none."};
    }
    listeners_ = std::move(sockets.opened);
}

void member_door::open()
{
    for (const auto& each : listeners_) {
        runtime::log::write(
            config::message_level::log, {},
            {.message = fmt::format("listening on {} for the watchdog", each.name())});
        tasks_.spawn([this, &each] {
            return accept_from(each,
                               [this](arrival from) { inside_.take_in(std::move(from.socket)); });
        });
    }
    inside_.start();
}

runtime::awaitable<> member_door::leave(bool hands_over)
{
    if (hands_over) co_await inside_.leave();
    tasks_.stop();
    co_await tasks_.join();
    inside_.stop();
    co_await inside_.join();
}

ha::outcome rotate_log_of(const config::settings& settings)
{
    if (!settings.logging_collector) {
        return ha::refusal{.message = "process log rotation request failed",
                           .detail = "logging_collector is disabled"};
    }
    runtime::log::rotate();
    return std::nullopt;
}

ha::outcome obey(operations& here, ha::member_order what)
{
    switch (what) {
    case ha::member_order::reload: here.reload(); break;
    case ha::member_order::rotate_log: return here.rotate_log();
    case ha::member_order::stop_smart: here.stop(stop_mode::smart); break;
    case ha::member_order::stop_fast: here.stop(stop_mode::fast); break;
    case ha::member_order::stop_immediate: here.stop(stop_mode::immediate); break;
    }
    return std::nullopt;
}

}  // namespace pgtorii::core
