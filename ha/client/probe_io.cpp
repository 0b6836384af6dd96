#include "ha/client/probe_io.hpp"

#include "core/runtime/control/background_job.hpp"
#include "ha/client/login_io.hpp"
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

runtime::control_connection::socket::endpoint_type endpoint_of(const socket_address& address)
{
    return {address.storage.data(), address.length};
}

/// Sends SSLRequest, and starts TLS if the server supports it.
runtime::awaitable<error_code> request_tls(runtime::control_connection& with,
                                           const runtime::tls_context& context,
                                           const std::string& host)
{
    protocol::message_buffer request;
    request.ssl_request();
    const auto unsent = co_await with.send(request.bytes());
    if (unsent) co_return unsent;
    std::array<std::byte, 2> answer;
    const auto got = co_await with.receive(answer);
    if (got.has_error()) co_return got.error();
    const auto next = context.judge_answer(std::span(answer).first(*got));
    if (next.has_error()) co_return next.error();
    if (*next == runtime::encryption::none) co_return error_code();
    co_return co_await with.shake_hands(context, host);
}

bool is_connection_loss(const error_code& failure)
{
    namespace error = boost::asio::error;
    return failure == errc::connection_lost || failure == error::eof ||
           failure == error::connection_reset || failure == error::broken_pipe;
}

/// Runs the queries of a probe after its login. The error is that of the connection.
runtime::awaitable<error_code> run_probe(runtime::control_connection& connection, probe& check)
{
    while (check.advance()) {
        const auto failure = co_await converse(connection, check.client());
        if (failure) co_return failure;
    }
    co_return error_code{};
}

/// One connection of look_at().
runtime::awaitable<probe_outcome> probe_addresses(runtime::executor home, const node_config& node,
                                                  look_for what,
                                                  const std::vector<socket_address>& addresses,
                                                  runtime::tls_context_ptr tls, unsigned skipped,
                                                  clock::time_point deadline)
{
    probe_outcome outcome;
    const auto connection = std::make_shared<runtime::control_connection>(home);
    outcome.probe = std::make_shared<probe>(what == look_for::role ? node.login : node.health_login,
                                            what, skipped, node.check_timeout);
    auto& check = *outcome.probe;
    if (node.needs_identifier) check.require_identifier();
    const login_target target{addresses,      node.hostname,        node.port,
                              std::move(tls), node.connect_timeout, node.ssl_name};
    auto failure = co_await connect_and_log_in(*connection, check.client(), target, deadline);
    if (!failure) failure = co_await run_probe(*connection, check);
    if (connection->is_late()) failure = errc::check_late;
    outcome.seen.has_write_failed = connection->is_late() && check.is_writing();
    if (!failure) outcome.seen = check.take_result();
    if (!failure) outcome.seen.facts.certificate = connection->peer_validity();
    connection->set_deadline(clock::time_point::max());
    if (failure)
        outcome.seen.failure = failure;
    else if (outcome.seen.verdict == verdict::answered)
        outcome.connection = connection;
    if (!outcome.connection) disconnect(*connection);
    co_return outcome;
}

}  // namespace

runtime::awaitable<error_code> connect(runtime::control_connection& to,
                                       const std::vector<socket_address>& addresses,
                                       const std::string& host, runtime::tls_context_ptr tls,
                                       std::chrono::milliseconds limit, clock::time_point deadline,
                                       std::string_view preamble)
{
    error_code failure = errc::name_unresolved;
    for (const auto& address : addresses) {
        const auto until = std::min(after(clock::now(), limit), deadline);
        to.set_deadline(until);
        const auto outcome =
            co_await to.stream.async_connect(endpoint_of(address), runtime::tuple_token);
        failure = std::get<0>(outcome);
        if (!failure && !preamble.empty())
            failure = co_await to.send(std::as_bytes(std::span{preamble}));
        // PostgreSQL has no TLS on Unix sockets.
        const bool is_local = endpoint_of(address).protocol().family() == AF_UNIX;
        if (!failure && tls && !is_local) failure = co_await request_tls(to, *tls, host);
        if (to.is_late()) failure = until < deadline ? errc::connect_late : errc::check_late;
        if (!failure) break;
        if (clock::now() >= deadline) break;
        to.drop();
    }
    to.set_deadline(deadline);
    co_return failure;
}

void disconnect(runtime::control_connection& from)
{
    protocol::message_buffer goodbye;
    goodbye.terminate();
    from.close(goodbye.bytes());
}

runtime::awaitable<result<protocol::scram_client_keys>> make_keys(runtime::control_connection& with,
                                                                  key_derivation make)
{
    const auto begun = clock::now();
    const auto limit = with.suspend_deadline();
    runtime::background_job<result<protocol::scram_client_keys>> made{with.stream.get_executor(),
                                                                      std::move(make)};
    while (!made.is_over()) co_await made.wait(clock::time_point::max());
    const bool is_limited = limit != clock::time_point::max();
    with.set_deadline(is_limited ? limit + (clock::now() - begun) : limit);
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
    // When one backend crashes, the postmaster ends all others, including that of a probe. Only a
    // new connection shows whether the postmaster is gone, too.
    using namespace std::chrono_literals;
    static constexpr std::array reconnect_pauses{0ms, 50ms};
    outcome = co_await probe_addresses(home, node, what, *resolved, tls, skipped, deadline);
    for (const auto pause : reconnect_pauses) {
        if (!is_connection_loss(outcome.seen.failure) || clock::now() + pause >= deadline) break;
        runtime::timer wait{home, pause};
        const auto woken = co_await wait.async_wait(runtime::tuple_token);
        if (std::get<0>(woken)) break;
        outcome = co_await probe_addresses(home, node, what, *resolved, tls, skipped, deadline);
    }
    outcome.seen.node = node.id;
    outcome.seen.addresses = std::move(*resolved);
    co_return outcome;
}

runtime::awaitable<result<std::vector<std::string>>>
query_values(runtime::control_connection& connection, sql_client& client, std::string_view sql,
             clock::time_point deadline)
{
    error_code failure;
    connection.stream.cancel(failure);  // the wait for its end
    connection.set_deadline(deadline);
    client.query(sql);
    if (!failure) failure = co_await converse(connection, client);
    if (!failure && !client.reply().is_complete) failure = client.failure();
    if (!failure && client.reply().error) failure = errc::server_refused;
    if (connection.is_late()) failure = errc::check_late;
    connection.set_deadline(clock::time_point::max());
    if (failure) co_return failure;
    std::vector<std::string> values;
    for (const auto& row : client.reply().received_rows()) values.emplace_back(row[0].text);
    co_return values;
}

runtime::awaitable<probe_outcome> probe_again(probe_outcome last, unsigned skipped,
                                              clock::time_point deadline)
{
    auto& connection = *last.connection;
    error_code failure;
    connection.stream.cancel(failure);  // the wait for its end
    connection.set_deadline(deadline);
    last.probe->restart(skipped);
    if (!failure) failure = co_await run_probe(connection, *last.probe);
    const bool has_result = !failure && !connection.is_late();
    connection.set_deadline(clock::time_point::max());
    if (has_result) last.seen = last.probe->take_result();
    if (has_result) last.seen.facts.certificate = connection.peer_validity();
    if (has_result && last.seen.verdict == verdict::answered) co_return last;
    disconnect(connection);
    co_return probe_outcome{};
}

}  // namespace pgtorii::ha
