#include "ha/client/probe_io.hpp"

#include "core/runtime/descriptor.hpp"
#include "core/runtime/errand.hpp"
#include "ha/view/error.hpp"
#include "protocol/writer.hpp"

#include <algorithm>
#include <sys/socket.h>
#include <utility>

namespace pgtorii::ha {
namespace {

clock::time_point after(clock::time_point start, std::chrono::milliseconds limit)
{
    return limit.count() == 0 ? clock::time_point::max() : start + limit;
}

probe_connection::socket::endpoint_type endpoint_of(const socket_address& address)
{
    return {address.storage.data(), address.length};
}

}  // namespace

runtime::awaitable<error_code> connect(probe_connection& to,
                                       const std::vector<socket_address>& addresses,
                                       const std::string& host, runtime::tls_context_ptr tls,
                                       std::chrono::milliseconds limit, clock::time_point deadline)
{
    error_code failure = errc::name_unresolved;
    for (const auto& address : addresses) {
        const auto until = std::min(after(clock::now(), limit), deadline);
        to.limit_to(until);
        const auto outcome =
            co_await to.stream.async_connect(endpoint_of(address), runtime::tuple_token);
        failure = std::get<0>(outcome);
        // PostgreSQL has no TLS on Unix sockets.
        const bool is_local = endpoint_of(address).protocol().family() == AF_UNIX;
        if (!failure && tls && !is_local) failure = co_await to.encrypt(*tls, host);
        if (to.is_late()) failure = until < deadline ? errc::connect_late : errc::check_late;
        if (!failure) break;
        if (clock::now() >= deadline) break;
        to.drop();
    }
    to.limit_to(deadline);
    co_return failure;
}

void probe_connection::limit_to(clock::time_point deadline)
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
        // A wait that had ended already when the limit was moved is no limit any more.
        if (failure || !self || clock::now() < self->deadline_) return;
        self->is_late_ = true;
        self->drop();
    });
}

void probe_connection::drop()
{
    tls_.reset();
    error_code ignored;
    stream.close(ignored);
}

void probe_connection::close()
{
    timer_.cancel();
    if (!stream.is_open()) return;
    protocol::message_buffer goodbye;
    goodbye.terminate();
    [[maybe_unused]] const auto sent = send_now(goodbye.bytes());
    if (tls_) tls_->shut_down();
    drop();
}

runtime::awaitable<error_code> probe_connection::wait(socket::wait_type what)
{
    const auto woken = co_await stream.async_wait(what, runtime::tuple_token);
    co_return std::get<0>(woken);
}

runtime::awaitable<error_code> probe_connection::encrypt(const runtime::tls_context& context,
                                                         const std::string& host)
{
    protocol::message_buffer request;
    request.ssl_request();
    const auto unsent = co_await send(request.bytes());
    if (unsent) co_return unsent;
    std::array<std::byte, 2> answer;
    const auto got = co_await receive(answer);
    if (got.has_error()) co_return got.error();
    const auto next = context.judge_answer(std::span(answer).first(*got));
    if (next.has_error()) co_return next.error();
    if (*next == runtime::encryption::none) co_return error_code();
    co_return co_await shake_hands(context, host);
}

runtime::awaitable<error_code> probe_connection::shake_hands(const runtime::tls_context& context,
                                                             const std::string& host)
{
    tls_ = std::make_unique<runtime::tls_stream>(stream.native_handle());
    auto failure = tls_->connect(context, host);
    while (!failure) {
        const auto reached = tls_->shake_hands();
        if (reached.has_error()) co_return reached.error();
        if (*reached == runtime::handshake::done) break;
        failure = co_await wait(tls_->wants_write() ? socket::wait_write : socket::wait_read);
    }
    co_return failure;
}

result<std::size_t> probe_connection::send_now(std::span<const std::byte> bytes)
{
    return tls_ ? tls_->write(bytes) : runtime::send_some(stream.native_handle(), bytes);
}

runtime::awaitable<error_code> probe_connection::send(std::span<const std::byte> bytes)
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

result<std::size_t> probe_connection::receive_now(std::span<std::byte> into)
{
    return tls_ ? tls_->read(into) : runtime::receive_some(stream.native_handle(), into);
}

runtime::awaitable<result<std::size_t>> probe_connection::receive(std::span<std::byte> into)
{
    for (;;) {
        const auto got = receive_now(into);
        if (got.has_error() || *got > 0) co_return got;
        const auto failure = co_await wait(socket::wait_read);
        if (failure) co_return failure;
    }
}

runtime::awaitable<result<protocol::scram_client_keys>> probe_connection::make_keys(key_maker make)
{
    const auto begun = clock::now();
    const auto limit = std::exchange(deadline_, clock::time_point::max());
    runtime::errand<result<protocol::scram_client_keys>> made{stream.get_executor(),
                                                              std::move(make)};
    while (!made.is_over()) co_await made.wait(clock::time_point::max());
    const bool is_limited = limit != clock::time_point::max();
    limit_to(is_limited ? limit + (clock::now() - begun) : limit);
    auto keys = made.take();
    if (!keys) co_return error_code{boost::asio::error::no_memory};
    co_return std::move(*keys);
}

runtime::awaitable<probe_outcome> look_at(runtime::executor home, const node_config& node,
                                          look_for what, address_source& addresses,
                                          runtime::tls_context_ptr tls, unsigned skipped)
{
    probe_outcome outcome;
    outcome.seen.node = node.id;
    auto resolved = co_await addresses.resolve(after(clock::now(), node.check_timeout));
    // A server has its whole time, however long the resolver took.
    const auto deadline = after(clock::now(), node.check_timeout);
    if (!resolved) {
        outcome.seen.failure = resolved.error();
        co_return outcome;
    }
    const auto connection = std::make_shared<probe_connection>(home);
    auto failure = co_await connect(*connection, *resolved, node.hostname, std::move(tls),
                                    node.connect_timeout, deadline);
    outcome.talk = std::make_shared<probe>(what == look_for::role ? node.login : node.health_login,
                                           what, skipped);
    auto& talk = *outcome.talk;
    if (!failure) {
        failure = co_await converse(*connection, talk);
        if (connection->is_late()) failure = errc::check_late;
    }
    if (!failure) outcome.seen = talk.take_result();
    connection->limit_to(clock::time_point::max());
    outcome.seen.node = node.id;
    outcome.seen.addresses = std::move(*resolved);
    if (failure)
        outcome.seen.failure = failure;
    else if (outcome.seen.verdict == verdict::answered)
        outcome.connection = connection;
    if (!outcome.connection) connection->close();
    co_return outcome;
}

runtime::awaitable<probe_outcome> probe_again(probe_outcome last, clock::time_point deadline)
{
    auto& connection = *last.connection;
    error_code failure;
    connection.stream.cancel(failure);  // the wait for its end
    connection.limit_to(deadline);
    last.talk->ask_again();
    if (!failure) failure = co_await converse(connection, *last.talk);
    const bool has_result = !failure && !connection.is_late();
    connection.limit_to(clock::time_point::max());
    if (has_result) last.seen = last.talk->take_result();
    if (has_result && last.seen.verdict == verdict::answered) co_return last;
    connection.close();
    co_return probe_outcome{};
}

}  // namespace pgtorii::ha
