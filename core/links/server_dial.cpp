#include "core/links/server_dial.hpp"

#include "core/runtime/tls/tls_stream.hpp"
#include "protocol/writer.hpp"

#include <array>
#include <cerrno>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <span>
#include <sys/socket.h>
#include <utility>

namespace pgtorii::core {

namespace {

const sockaddr* sockaddr_of(const ha::socket_address& address)
{
    return reinterpret_cast<const sockaddr*>(address.storage.data());
}

/// A connecting, non-blocking stream socket, with keepalive and no delay. Null (with errno) when it
/// fails at once. `is_connected`: no need to wait.
runtime::descriptor connecting_socket(const ha::socket_address& address, bool& is_connected)
{
    const auto* const target = sockaddr_of(address);
    runtime::descriptor socket{
        ::socket(target->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0)};
    if (!socket.is_open()) return socket;
    if (target->sa_family != AF_UNIX) {
        const int on = 1;
        ::setsockopt(socket.get(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
        ::setsockopt(socket.get(), SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
    }
    is_connected = ::connect(socket.get(), target, address.length) == 0;
    // A full backlog of a Unix socket is EAGAIN: there is nothing to wait for, so it counts as a
    // failure.
    if (!is_connected && errno != EINPROGRESS) {
        const int cause = errno;
        socket.close();
        errno = cause;
    }
    return socket;
}

}  // namespace

server_dial::state server_dial::go_on()
{
    for (;;) {
        switch (stage_) {
        case stage::closed:
            if (next_ == place_.addresses.size()) return state::failed;
            begin_next();
            break;
        case stage::connecting:
            if (!to_.is_writable()) return state::waiting;
            end_connecting();
            break;
        case stage::asking:
            if (!take_answer()) return state::waiting;
            break;
        case stage::encrypting:
            if (!shake_hands()) return state::waiting;
            break;
        case stage::connected: return state::connected;
        }
    }
}

void server_dial::fail(error_code why)
{
    failure_ = why;
    to_.close();
    stage_ = stage::closed;
}

void server_dial::begin_next()
{
    const auto& address = place_.addresses[next_++];
    bool is_connected = false;
    auto socket = connecting_socket(address, is_connected);
    if (!socket.is_open()) return fail(runtime::last_error());
    const auto failure =
        to_.open(told_.home, std::move(socket), told_.events, told_.in_bit, told_.out_bit);
    if (failure) return fail(failure);
    if (!is_connected) to_.want_connected();
    stage_ = stage::connecting;
}

void server_dial::end_connecting()
{
    if (const auto failure = to_.connect_outcome()) return fail(failure);
    stage_ = stage::connected;
    // PostgreSQL has no TLS on Unix sockets, and libpq does not ask for it there.
    if (!place_.tls || sockaddr_of(address())->sa_family == AF_UNIX) return;
    protocol::message_buffer request;
    request.ssl_request();
    // 8 bytes into an empty socket buffer: all of them fit, or the connection is no good.
    const auto sent = to_.write(request.bytes());
    if (sent.has_error()) return fail(sent.error());
    if (*sent != request.size()) return fail(ha::errc::connection_lost);
    stage_ = stage::asking;
}

/// One byte, and nothing behind it: the server has the next word only after ours. False: it has not
/// come.
bool server_dial::take_answer()
{
    std::array<std::byte, 2> answer;
    const auto got = to_.read(answer);
    if (got && *got == 0) return false;
    if (got.has_error()) {
        fail(got.error());
        return true;
    }
    const auto next = place_.tls->judge_answer(std::span{answer}.first(*got));
    if (next.has_error()) {
        fail(next.error());
    } else if (*next == runtime::encryption::none) {
        stage_ = stage::connected;
    } else if (const auto failure = to_.connect_tls(*place_.tls, host())) {
        fail(failure);
    } else {
        stage_ = stage::encrypting;
    }
    return true;
}

/// False: it goes on.
bool server_dial::shake_hands()
{
    const auto reached = to_.shake_hands();
    if (reached.has_error()) {
        fail(reached.error());
        return true;
    }
    if (*reached == runtime::handshake::under_way) return false;
    stage_ = stage::connected;
    return true;
}

}  // namespace pgtorii::core
