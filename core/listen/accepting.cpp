#include "core/listen/accepting.hpp"

#include "core/runtime/log/log.hpp"

#include <boost/asio/posix/basic_stream_descriptor.hpp>
#include <boost/asio/this_coro.hpp>
#include <fmt/format.h>

#include <arpa/inet.h>
#include <cerrno>
#include <cstring>
#include <netinet/in.h>
#include <sys/socket.h>

namespace pgtorii::core {

namespace {

namespace asio = boost::asio;
using runtime::tuple_token;

std::string text_of(int family, const void* address)
{
    char text[INET6_ADDRSTRLEN] = "";
    ::inet_ntop(family, address, text, sizeof text);
    return text;
}

peer_address address_of(const sockaddr_storage& address)
{
    if (address.ss_family == AF_INET) {
        const auto& in = reinterpret_cast<const sockaddr_in&>(address);
        return {.host = text_of(AF_INET, &in.sin_addr), .port = ntohs(in.sin_port)};
    }
    if (address.ss_family == AF_INET6) {
        const auto& in = reinterpret_cast<const sockaddr_in6&>(address);
        return {.host = text_of(AF_INET6, &in.sin6_addr), .port = ntohs(in.sin6_port)};
    }
    return {.host = "[local]"};
}

bool is_out_of_resources(int cause)
{
    return cause == EMFILE || cause == ENFILE || cause == ENOBUFS || cause == ENOMEM;
}

}  // namespace

result<std::optional<arrival>> accept_next(int listener)
{
    for (;;) {
        sockaddr_storage address{};
        socklen_t length = sizeof address;
        const int fd = ::accept4(listener, reinterpret_cast<sockaddr*>(&address), &length,
                                 SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (fd >= 0) return arrival{.socket = runtime::descriptor{fd}, .from = address_of(address)};
        const auto cause = runtime::last_error();
        if (is_out_of_resources(cause.value())) {
            runtime::log::write(
                config::message_level::warning, {},
                {.message = fmt::format("could not accept new connection: {}", cause.message()),
                 .hint = "Raise the limit of open files (ulimit -n)."});
            return cause;
        }
        if (cause.value() != EINTR && cause.value() != ECONNABORTED) return std::nullopt;
    }
}

runtime::awaitable<> accept_from(const listening_socket& from,
                                 std::function<void(arrival)> hand_over)
{
    const auto home = co_await asio::this_coro::executor;
    // The listener owns the descriptor, so it is released below and never closed by Asio.
    asio::posix::basic_stream_descriptor<runtime::executor> watched{home, from.fd()};
    runtime::timer pause{home};
    const auto cancelled = co_await asio::this_coro::cancellation_state;
    while (cancelled.cancelled() == asio::cancellation_type::none) {
        const auto [failure] =
            co_await watched.async_wait(asio::posix::descriptor_base::wait_read, tuple_token);
        if (failure) break;
        for (int count = 0; count < accept_count_max; ++count) {
            auto next = accept_next(from.fd());
            if (next.has_error()) {
                pause.expires_after(accept_pause);
                const auto [stopped] = co_await pause.async_wait(tuple_token);
                if (stopped) break;
                continue;
            }
            if (!*next) break;
            hand_over(std::move(**next));
        }
    }
    watched.release();
}

}  // namespace pgtorii::core
