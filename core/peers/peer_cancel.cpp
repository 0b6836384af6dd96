#include "core/peers/peer_cancel.hpp"

#include "ha/client/probe_io.hpp"
#include "ha/view/boot_clock.hpp"
#include "ha/view/number_text.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/startup.hpp"

#include <boost/asio/ip/tcp.hpp>
#include <fmt/format.h>

#include <array>
#include <utility>

namespace pgtorii::core {

namespace {

result<peer_answer> read_peer_answer(std::span<const std::byte> answer)
{
    if (answer.size() == 1 && answer[0] == protocol::peer_cancel_found) return peer_answer::found;
    if (answer.size() == 1 && answer[0] == protocol::peer_cancel_unknown)
        return peer_answer::unknown;
    return error_code{boost::asio::error::operation_not_supported};
}

std::uint64_t whole_milliseconds(clock::duration time)
{
    return time.count() < 0 ? 0 : static_cast<std::uint64_t>(time / std::chrono::milliseconds{1});
}

/// `message` is an expiry time by this node's clock, a space and the packet. A late request could
/// cancel a later statement, so it only gets the current time as its answer. A sender learns the
/// time that way, and the nodes' clocks need not agree.
runtime::awaitable<std::string>
answer_watchdog_cancel(std::string message, const cancel_registry& keys,
                       std::function<runtime::awaitable<>(session_key)> cancel)
{
    const auto space = message.find(' ');
    const auto expiry = ha::number_from<std::uint64_t>(message.substr(0, space), 10).value_or(0);
    const auto packet = message.substr(space + 1);
    const auto request = protocol::startup_parser{}.parse(protocol::as_byte_span(packet));
    const auto owner = keys.find(request.cancel_pid, request.cancel_secret);
    const auto now = whole_milliseconds(ha::boot_now().time_since_epoch());
    if (owner && now >= expiry) co_return std::to_string(now);
    if (owner) co_await cancel(*owner);
    const auto answer = owner ? protocol::peer_cancel_found : protocol::peer_cancel_unknown;
    co_return std::string(1, std::to_integer<char>(answer));
}

}  // namespace

runtime::awaitable<result<peer_answer>>
cancel_at_client_port(runtime::executor home, ha::socket_address peer, runtime::tls_context_ptr tls,
                      std::string packet, clock::time_point deadline)
{
    const auto connection = std::make_shared<runtime::control_connection>(home);
    const std::vector addresses{peer};
    const auto host = ha::numeric_host(peer);
    auto failure = co_await ha::connect(*connection, addresses, host, tls, {}, deadline);
    if (!failure) {
        // The packet must not wait for the acknowledgment of the TLS handshake.
        connection->stream.set_option(boost::asio::ip::tcp::no_delay{true}, failure);
        failure = co_await connection->send(protocol::as_byte_span(packet));
    }
    if (!failure) {
        std::array<std::byte, 1> answer{};
        const auto received = co_await connection->receive(answer);
        if (received) co_return read_peer_answer(answer);
        failure = received.error();
    }
    co_return clock::now() < deadline ? failure : error_code{boost::asio::error::timed_out};
}

runtime::awaitable<result<peer_answer>> cancel_by_watchdog(ha::peer_queries& channel, int node,
                                                           std::string packet,
                                                           clock::time_point deadline)
{
    for (std::uint64_t expiry = 0;;) {
        const auto message = fmt::format("{} {}", expiry, packet);
        const auto answer = co_await channel.ask(node, message, deadline - clock::now());
        if (!answer) co_return error_code{boost::asio::error::timed_out};
        const auto peer_time = ha::number_from<std::uint64_t>(*answer, 10);
        if (!peer_time) co_return read_peer_answer(protocol::as_byte_span(*answer));
        expiry = *peer_time + whole_milliseconds(deadline - clock::now());
    }
}

void serve_watchdog_cancels(ha::peer_queries& channel, const cancel_registry& keys,
                            std::function<runtime::awaitable<>(session_key)> cancel)
{
    channel.serve([&keys, cancel = std::move(cancel)](std::string message) {
        return answer_watchdog_cancel(std::move(message), keys, cancel);
    });
}

}  // namespace pgtorii::core
