#include "core/runtime/net/control_connection.hpp"

#include "core/runtime/loop/descriptor.hpp"

#include <utility>

namespace pgtorii::runtime {

void control_connection::set_deadline(clock::time_point deadline)
{
    deadline_ = deadline;
    is_late_ = false;
    if (deadline == clock::time_point::max()) {
        timer_.cancel();
        return;
    }
    timer_.expires_at(deadline);
    timer_.async_wait([weak = weak_from_this()](error_code failure) {
        const auto self = weak.lock();
        // Ignore a timer that had already fired when the deadline was changed.
        if (failure || !self || clock::now() < self->deadline_) return;
        self->is_late_ = true;
        self->drop();
    });
}

clock::time_point control_connection::suspend_deadline()
{
    return std::exchange(deadline_, clock::time_point::max());
}

bool control_connection::is_private() const
{
    error_code failure;
    return tls_ || stream.local_endpoint(failure).protocol().family() == AF_UNIX;
}

void control_connection::drop()
{
    tls_.reset();
    error_code ignored;
    stream.close(ignored);
}

void control_connection::close(std::span<const std::byte> last_bytes)
{
    timer_.cancel();
    if (!stream.is_open()) return;
    [[maybe_unused]] const auto sent = send_now(last_bytes);
    if (tls_) tls_->shut_down();
    drop();
}

awaitable<error_code> control_connection::wait(socket::wait_type what)
{
    const auto woken = co_await stream.async_wait(what, tuple_token);
    co_return std::get<0>(woken);
}

awaitable<error_code> control_connection::shake_hands(const tls_context& context,
                                                      const std::string& host)
{
    tls_ = std::make_unique<tls_stream>(stream.native_handle());
    auto failure = tls_->connect(context, host);
    while (!failure) {
        const auto reached = tls_->shake_hands();
        if (reached.has_error()) co_return reached.error();
        if (*reached == handshake::done) break;
        failure = co_await wait(tls_->wants_write() ? socket::wait_write : socket::wait_read);
    }
    co_return failure;
}

result<std::size_t> control_connection::send_now(std::span<const std::byte> bytes)
{
    return tls_ ? tls_->write(bytes) : send_some(stream.native_handle(), bytes);
}

awaitable<error_code> control_connection::send(std::span<const std::byte> bytes)
{
    for (;;) {
        const auto sent = send_now(bytes);
        if (sent.has_error()) co_return sent.error();
        bytes = bytes.subspan(*sent);
        if (bytes.empty()) co_return error_code();
        const auto failure = co_await wait(socket::wait_write);
        if (failure) co_return failure;
    }
}

result<std::size_t> control_connection::receive_now(std::span<std::byte> into)
{
    return tls_ ? tls_->read(into) : receive_some(stream.native_handle(), into);
}

awaitable<result<std::size_t>> control_connection::receive(std::span<std::byte> into)
{
    for (;;) {
        const auto got = receive_now(into);
        if (got.has_error() || *got > 0) co_return got;
        const auto failure = co_await wait(socket::wait_read);
        if (failure) co_return failure;
    }
}

}  // namespace pgtorii::runtime
