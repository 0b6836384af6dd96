#include "core/listen/watchdog_acceptor.hpp"

#include "core/listen/accepting.hpp"
#include "core/runtime/log/log.hpp"

#include <fmt/format.h>

#include <utility>

namespace pgtorii::core {

watchdog_acceptor::watchdog_acceptor(runtime::executor home, const ha::watchdog_config& config,
                                     ha::watchdog& watchdog)
    : watchdog_(watchdog),
      tasks_(home)
{
    auto sockets =
        listening_socket::open_tcp(config.listen_addresses, config.listen_port, steady_backlog);
    if (sockets.opened.empty()) {
        const auto* const cause =
            sockets.failures.empty() ? "no address is configured" : sockets.failures.front().what();
        throw listen_failure{fmt::format("could not listen for watchdog connections: {}", cause),
                             "Set wd_listen_address if hostnameN is not an address of this host."};
    }
    listeners_ = std::move(sockets.opened);
}

void watchdog_acceptor::open()
{
    for (const auto& each : listeners_) {
        runtime::log::write(
            config::message_level::log, {},
            {.message = fmt::format("listening on {} for the watchdog", each.name())});
        tasks_.spawn([this, &each] {
            return accept_from(each, [this](arrival from) {
                watchdog_.accept_connection(std::move(from.socket));
            });
        });
    }
    watchdog_.start();
}

runtime::awaitable<> watchdog_acceptor::stop()
{
    tasks_.stop();
    co_await tasks_.join();
    watchdog_.stop();
    co_await watchdog_.join();
}

}  // namespace pgtorii::core
