#include "ha/peers/peer_connection_io.hpp"

#include "core/base/always_assert.hpp"
#include "core/runtime/loop/descriptor.hpp"
#include "core/runtime/tls/tls_error.hpp"

#include <boost/asio/deferred.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/post.hpp>
#include <fmt/format.h>

#include <array>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <span>
#include <sys/socket.h>
#include <tuple>
#include <utility>

namespace pgtorii::ha {
namespace {

constexpr std::size_t peer_read_bytes = 16 * 1024;
constexpr auto idle_timeout_text = "no data received for 4 seconds";
static_assert(peer_connection::idle_timeout == std::chrono::seconds{4});

}  // namespace

peer_connection::peer_connection(socket stream, peer_handshake handshake, peer_connection_tls tls)
    : stream_(std::move(stream)),
      handshake_(std::move(handshake)),
      with_tls_(std::move(tls)),
      timer_(stream_.get_executor())
{
}

runtime::awaitable<bool> peer_connection::connect(socket_address to)
{
    set_deadline(connect_timeout, "connection attempt timed out");
    const socket::endpoint_type endpoint{to.storage.data(), to.length};
    const auto outcome = co_await stream_.async_connect(endpoint, runtime::tuple_token);
    const auto failure = std::get<0>(outcome);
    if (failure) end(failure.message());
    co_return !has_ended_;
}

runtime::awaitable<bool> peer_connection::shake_hands()
{
    const int on = 1;
    ::setsockopt(stream_.native_handle(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    set_deadline(handshake_timeout, "remote node did not authenticate within 3 seconds");
    static_assert(handshake_timeout == std::chrono::seconds{3});
    for (;;) {
        handshake_.take(input_);
        output_ += handshake_.take_output();
        flush();
        if (handshake_.current_state() == peer_handshake::state::starting_tls) {
            if (!co_await encrypt()) co_return false;
            continue;
        }
        if (handshake_.current_state() != peer_handshake::state::in_progress) break;
        // The remaining input is an incomplete message, so it is shorter than the maximum.
        if (!co_await read(peer_handshake::message_bytes_max - input_.size())) co_return false;
    }
    if (handshake_.current_state() == peer_handshake::state::refused) {
        refuse(handshake_.cause());
        co_return false;
    }
    signer_ = handshake_.signer();
    verifier_ = handshake_.verifier();
    set_deadline(idle_timeout, idle_timeout_text);
    co_return !has_ended_;
}

/// Runs the TLS handshake that both ends have agreed on. Returns false if the connection has ended.
runtime::awaitable<bool> peer_connection::encrypt()
{
    const bool has_plain_input = !input_.empty();
    if (has_plain_input || sent_bytes_ < output_.size()) {
        refuse(has_plain_input ? "received unencrypted data before TLS handshake"
                               : "remote node does not accept data");
        co_return false;
    }
    tls_ = std::make_unique<runtime::tls_stream>(stream_.native_handle());
    auto failure = handshake_.is_caller()
                       ? tls_->connect(*with_tls_.context, with_tls_.name_of(handshake_.peer()))
                       : tls_->accept(*with_tls_.context, {});
    while (!failure && !has_ended_) {
        const auto reached = tls_->shake_hands();
        if (reached.has_error()) {
            failure = reached.error();
        } else if (*reached == runtime::handshake::done) {
            tls_has_input_ = true;
            handshake_.on_encrypted([this](int peer_id) {
                const auto name = with_tls_.name_of(peer_id);
                if (tls_->names_peer(name)) return std::string{};
                return fmt::format("certificate of the remote node does not match host name \"{}\"",
                                   name);
            });
            co_return true;
        } else {
            const auto what = tls_->wants_write() ? socket::wait_write : socket::wait_read;
            const auto woken = co_await stream_.async_wait(what, runtime::tuple_token);
            failure = std::get<0>(woken);
        }
    }
    fail(failure);
    co_return false;
}

runtime::awaitable<std::optional<std::vector<std::byte>>> peer_connection::receive()
{
    always_assert(verifier_.has_value());
    while (!has_ended_) {
        auto found = verifier_->open(input_);
        if (found.has_error()) {
            refuse(std::string{found.error().cause});
        } else if (!*found) {
            const bool is_open = co_await read(peer_read_bytes);
            if (is_open) set_deadline(idle_timeout, idle_timeout_text);
        } else if (!(*found)->empty()) {
            co_return std::move(*found);
        }
    }
    co_return std::nullopt;
}

/// Reads more input. It always yields first, so that a fast sender cannot starve other tasks.
runtime::awaitable<bool> peer_connection::read(std::size_t bytes_max)
{
    while (!has_ended_) {
        if (tls_has_input_) {
            co_await boost::asio::post(stream_.get_executor(), boost::asio::deferred);
        } else {
            const auto woken = co_await stream_.async_wait(socket::wait_read, runtime::tuple_token);
            if (const auto failure = std::get<0>(woken)) end(failure.message());
        }
        if (has_ended_) break;
        const auto before = input_.size();
        input_.resize(before + bytes_max);
        const auto room = std::as_writable_bytes(std::span{input_}).subspan(before);
        const auto got =
            tls_ ? tls_->read(room) : runtime::receive_some(stream_.native_handle(), room);
        tls_has_input_ = tls_ && tls_->may_have_more();
        input_.resize(before + (got ? *got : 0));
        if (got && *got > 0) co_return true;
        if (got.has_error()) fail(got.error());
    }
    co_return false;
}

/// Closes the connection after an error, which it attributes to the peer or to the network.
void peer_connection::fail(const error_code& why)
{
    using runtime::tls_blame;
    if (why == boost::asio::error::eof) return end("remote node closed the connection");
    const auto verdict = runtime::verdict_of(why);
    switch (verdict.who) {
    case tls_blame::nobody:
        if (why.category() == boost::system::system_category()) return end(verdict.reason);
        return refuse(verdict.reason);
    case tls_blame::certificate:
        return refuse(
            fmt::format("could not verify certificate of the remote node: {}", verdict.reason));
    case tls_blame::refused:
        return refuse(
            fmt::format("remote node rejected the certificate of this node: {}", verdict.reason));
    }
}

void peer_connection::send(const watchdog_message& message)
{
    always_assert(signer_.has_value());
    if (has_ended_) return;
    queue_.push(message);
    flush();
}

void peer_connection::send_text(std::string_view text)
{
    if (has_ended_ || !signer_ || !output_.empty()) return;
    signer_->sign(std::as_bytes(std::span{text}), output_);
    flush();
}

/// A message is signed only when it is sent, because a newer one may replace it in the queue.
void peer_connection::flush()
{
    while (!has_ended_ && !is_write_blocked_) {
        if (sent_bytes_ == output_.size()) {
            output_.clear();
            sent_bytes_ = 0;
            const auto next = queue_.pop();
            if (!next) return;
            signer_->sign(*next, output_);
        }
        const auto rest = std::as_bytes(std::span{output_}).subspan(sent_bytes_);
        const auto sent =
            tls_ ? tls_->write(rest) : runtime::send_some(stream_.native_handle(), rest);
        if (sent.has_error()) return end(sent.error().message());
        sent_bytes_ += *sent;
        if (*sent > 0) continue;
        is_write_blocked_ = true;
        stream_.async_wait(socket::wait_write, [self = shared_from_this()](error_code failure) {
            self->is_write_blocked_ = false;
            if (!failure) self->flush();
        });
    }
}

/// Sets the deadline of the connection to `length` from now, replacing any earlier deadline.
void peer_connection::set_deadline(clock::duration length, const char* cause)
{
    if (has_ended_) return;
    const bool is_watched = deadline_ != clock::time_point::max();
    deadline_ = clock::now() + length;
    timeout_cause_ = cause;
    // A running timer rearms itself when it finds that the deadline has moved.
    if (!is_watched) arm_timer();
}

void peer_connection::arm_timer()
{
    timer_.expires_at(deadline_);
    timer_.async_wait([weak = weak_from_this()](error_code failure) {
        const auto self = weak.lock();
        if (failure || !self || self->has_ended_) return;
        if (clock::now() < self->deadline_) return self->arm_timer();
        self->refuse(self->timeout_cause_);
    });
}

void peer_connection::refuse(std::string cause)
{
    has_refused_ = has_refused_ || !has_ended_;
    end(std::move(cause));
}

void peer_connection::end(std::string cause)
{
    if (std::exchange(has_ended_, true)) return;
    cause_ = std::move(cause);
    timer_.cancel();
    if (tls_) tls_->shut_down();
    // Drain the socket first: closing with unread input would make the kernel discard pending
    // output.
    std::array<std::byte, 1024> unread;
    for (int count = 0; count < 100; ++count) {
        const auto got = runtime::receive_some(stream_.native_handle(), unread);
        if (!got || *got == 0) break;
    }
    error_code ignored;
    stream_.close(ignored);
}

}  // namespace pgtorii::ha
