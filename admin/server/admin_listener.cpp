#include "admin/server/admin_listener.hpp"

#include "core/listen/control_socket.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <unistd.h>

namespace pgtorii::admin {

void admin_listener::open_unix(const std::string& directory, int port)
{
    constexpr unsigned permissions = 0777;
    try {
        sockets_.push_back(core::listening_socket::open_unix(directory, port, core::steady_backlog,
                                                             permissions, {}));
    } catch (const core::listen_failure& failure) {
        warn(failure.what(), failure.hint);
    }
}

void admin_listener::open_control(const std::string& name)
{
    try {
        sockets_.push_back(core::listening_socket::open_control(name));
    } catch (const core::listen_failure& failure) {
        warn(failure.what(), failure.hint);
    }
}

void admin_listener::open_tcp(const std::vector<std::string>& hosts, int port)
{
    auto tried = core::listening_socket::open_tcp(hosts, port, core::steady_backlog);
    std::ranges::move(tried.opened, std::back_inserter(sockets_));
    for (const auto& failure : tried.failures) warn(failure.what(), failure.hint);
}

void admin_listener::start(runtime::task_group& tasks)
{
    using enum config::message_level;
    for (const auto& each : sockets_) {
        runtime::log::write(
            service_.is_private ? debug1 : log, service_.origin,
            {.message = fmt::format("listening on {} for {}", each.name(), service_.name)});
        tasks.spawn([this, &each, &tasks] {
            return core::accept_from(
                each, [this, &tasks](core::arrival arrived) { admit(std::move(arrived), tasks); });
        });
    }
}

void admin_listener::warn(std::string_view message, std::string_view hint) const
{
    runtime::log::write(config::message_level::warning, service_.origin,
                        {.message = fmt::format("{}: {}", service_.name, message), .hint = hint});
}

void admin_listener::admit(core::arrival arrived, runtime::task_group& tasks)
{
    if (service_.is_private) {
        const auto peer = core::peer_credentials(arrived.socket);
        if (!peer || (peer->uid != 0 && peer->uid != ::geteuid())) return;
    }
    if (!connections_.evict_if_full()) {
        const auto refusal = service_.too_many_clients();
        (void)runtime::send_some(arrived.socket.get(), std::as_bytes(std::span{refusal}));
        return;
    }
    try {
        const auto admitted = std::make_shared<client>(
            connections_, std::make_shared<admin_connection>(
                              std::move(arrived.socket), std::move(arrived.from), tasks.home()));
        tasks.spawn([this, admitted] { return service_.serve(*admitted); });
    } catch (const boost::system::system_error& failure) {
        warn(fmt::format("could not set up client connection: {}", failure.what()));
    }
}

}  // namespace pgtorii::admin
