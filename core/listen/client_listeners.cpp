#include "core/listen/client_listeners.hpp"

#include "core/runtime/log/log.hpp"
#include "core/runtime/net/keepalive.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <iterator>
#include <set>

namespace pgtorii::core {
namespace {

/// At least what Linux allows by default: all clients come back at once after a restart, and one
/// that finds no place waits for a second before it knocks again.
int backlog_of(const config::settings& settings)
{
    const auto wanted =
        std::int64_t{settings.num_init_children} * settings.listen_backlog_multiplier;
    return static_cast<int>(std::clamp<std::int64_t>(wanted, 4'096, 10'000));
}

}  // namespace

std::vector<listening_socket> open_client_listeners(std::vector<listening_socket> inherited,
                                                    const config::settings& settings)
{
    auto listeners = std::move(inherited);
    const int backlog = backlog_of(settings);
    // Where a service manager listens for us, the configuration has nothing to add.
    const bool has_unix = std::ranges::any_of(listeners, &listening_socket::is_unix);
    const bool has_tcp = !std::ranges::all_of(listeners, &listening_socket::is_unix);
    std::set<std::filesystem::path> directories;
    for (const auto& directory : settings.unix_socket_directories) {
        if (has_unix) break;
        // /var/run is /run, and a second socket there would find the lock of the first.
        std::error_code ignored;
        const auto real = std::filesystem::canonical(directory, ignored);
        if (!real.empty() && !directories.insert(real).second) continue;
        listeners.push_back(listening_socket::open_unix(
            directory, settings.port, backlog,
            static_cast<unsigned>(settings.unix_socket_permissions), settings.unix_socket_group));
    }
    auto by_tcp = has_tcp
                      ? listening_socket::tcp_sockets{}
                      : listening_socket::open_tcp(settings.listen_addresses.items, settings.port,
                                                   backlog, settings.so_reuseport);
    if (by_tcp.opened.empty() && !by_tcp.failures.empty())
        throw listen_failure{by_tcp.failures.front()};
    std::ranges::move(by_tcp.opened, std::back_inserter(listeners));
    if (listeners.empty()) {
        throw listen_failure{"no socket created for listening",
                             "Set listen_addresses or unix_socket_directories."};
    }
    for (const auto& each : by_tcp.failures)
        runtime::log::write(config::message_level::warning, {},
                            {.message = each.what(), .hint = each.hint});
    for (const auto& each : listeners) {
        runtime::set_keepalive_times(each.fd(), settings);
        runtime::log::write(config::message_level::log, {},
                            {.message = fmt::format("listening on {}", each.name())});
    }
    return listeners;
}

}  // namespace pgtorii::core
