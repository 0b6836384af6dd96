#include "admin/server/admin_connection.hpp"

#include "protocol/byte_reader.hpp"
#include "protocol/proxy_header.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <sys/socket.h>
#include <utility>

namespace pgtorii::admin {

namespace {

using boost::asio::posix::descriptor_base;
using runtime::awaitable;
using runtime::tuple_token;

/// A client that does not read its answer for this long is disconnected.
constexpr std::chrono::seconds admin_send_timeout{30};

}  // namespace

admin_connection::admin_connection(runtime::descriptor from, core::peer_address where,
                                   const runtime::executor& executor)
    : socket_(std::move(from)),
      address_(std::move(where)),
      asio_socket_(executor, socket_.get()),
      timer_(executor)
{
}

admin_connection::~admin_connection()
{
    if (tls_) tls_->shut_down();
    asio_socket_.release();
}

void admin_connection::set_timeout(clock::duration limit)
{
    deadline_ = clock::now() + limit;
    timer_.expires_at(deadline_);
    timer_.async_wait([client = shared_from_this()](const boost::system::error_code& cancelled) {
        if (!cancelled && clock::now() >= client->deadline_) client->end();
    });
}

void admin_connection::clear_timeout()
{
    deadline_ = clock::time_point::max();
    timer_.cancel();
}

void admin_connection::end()
{
    is_closing_ = true;
    ::shutdown(socket_.get(), SHUT_RDWR);
}

awaitable<bool> admin_connection::wait(bool for_writing)
{
    const auto [failure] = co_await asio_socket_.async_wait(
        for_writing ? descriptor_base::wait_write : descriptor_base::wait_read, tuple_token);
    co_return !failure;
}

awaitable<bool> admin_connection::skip_proxy_header(std::string& input)
{
    using kind = protocol::proxy_header::kind;
    std::string head;
    std::array<char, protocol::proxy_line_bytes_max> part{};
    for (;;) {
        // What follows the header must stay in the socket for the TLS handshake.
        const auto count = ::recv(socket_.get(), part.data(), part.size(), MSG_PEEK | MSG_DONTWAIT);
        if (count == 0 || (count < 0 && errno != EAGAIN && errno != EINTR)) co_return false;
        if (count < 0) {
            if (!co_await wait(false)) co_return false;
            continue;
        }
        const auto before = head.size();
        head.append(part.data(), static_cast<std::size_t>(count));
        const auto header = protocol::parse_proxy_header(protocol::as_byte_span(head));
        if (header.what == kind::invalid) co_return false;
        if (header.what == kind::missing) {
            input.append(head, 0, before);
            co_return true;
        }
        const bool is_whole = header.what != kind::need_more && header.size <= head.size();
        const auto used = (is_whole ? header.size : head.size()) - before;
        if (::recv(socket_.get(), part.data(), used, MSG_DONTWAIT) != static_cast<ssize_t>(used))
            co_return false;
        if (is_whole) co_return true;
    }
}

awaitable<bool> admin_connection::start_tls(runtime::tls_context_ptr context)
{
    tls_ = std::make_unique<runtime::tls_stream>(socket_.get());
    if (tls_->accept(*context, {}, runtime::tls_protocol::http)) co_return false;
    for (;;) {
        const auto handshake_state = tls_->shake_hands();
        if (handshake_state.has_error()) co_return false;
        if (*handshake_state == runtime::handshake::done) co_return true;
        if (!co_await wait(tls_->wants_write())) co_return false;
    }
}

result<std::size_t> admin_connection::read_some(std::span<std::byte> into)
{
    return tls_ ? tls_->read(into) : runtime::receive_some(socket_.get(), into);
}

result<std::size_t> admin_connection::write_some(std::span<const std::byte> bytes)
{
    return tls_ ? tls_->write(bytes) : runtime::send_some(socket_.get(), bytes);
}

awaitable<bool> admin_connection::receive(std::string& input)
{
    for (;;) {
        std::array<std::byte, 4096> part;
        const auto received = read_some(part);
        if (received.has_error()) co_return false;
        if (*received > 0) {
            input.append(reinterpret_cast<const char*>(part.data()), *received);
            co_return true;
        }
        if (!co_await wait(tls_ && tls_->wants_write())) co_return false;
    }
}

awaitable<bool> admin_connection::send(std::string& out)
{
    std::size_t sent_count = 0;
    while (sent_count < out.size()) {
        const auto sent = write_some(std::as_bytes(std::span{out}).subspan(sent_count));
        if (sent.has_error()) co_return false;
        sent_count += *sent;
        if (*sent > 0) continue;
        if (is_authenticated) set_timeout(admin_send_timeout);
        if (!co_await wait(!tls_ || tls_->wants_write())) co_return false;
    }
    out.clear();
    co_return true;
}

bool admin_connection_list::evict_if_full()
{
    if (connections_.size() < count_max) return true;
    // Connections that were closed to make room stay in the list until their tasks end.
    if (connections_.size() >= 2 * count_max) return false;
    const auto is_unauthenticated = [](const connection_ptr& each) {
        return !each->is_closing() && !each->is_authenticated;
    };
    const auto is_idle = [](const connection_ptr& each) {
        return !each->is_closing() && !each->is_busy;
    };
    auto found = std::ranges::find_if(connections_, is_unauthenticated);
    if (found == connections_.end()) found = std::ranges::find_if(connections_, is_idle);
    if (found == connections_.end()) return false;
    (*found)->end();
    return true;
}

admin_connection_list::entry::entry(admin_connection_list& list, connection_ptr client)
    : list_(list),
      position_(list.connections_.insert(list.connections_.end(), std::move(client)))
{
}

admin_connection_list::entry::~entry()
{
    (*position_)->clear_timeout();
    list_.connections_.erase(position_);
}

void admin_connection_list::entry::refresh()
{
    list_.connections_.splice(list_.connections_.end(), list_.connections_, position_);
}

}  // namespace pgtorii::admin
