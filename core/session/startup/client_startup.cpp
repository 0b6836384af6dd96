#include "core/session/startup/client_login.hpp"

#include "core/base/counted.hpp"
#include "core/links/connection_budget.hpp"
#include "core/peers/cancel_forwarder.hpp"
#include "core/runtime/loop/awaited_value.hpp"
#include "core/runtime/loop/task.hpp"
#include "core/runtime/tls/tls_stream.hpp"
#include "core/session/parts/client.hpp"
#include "protocol/proxy_header.hpp"
#include "protocol/startup.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

// Reads a client's first packets: a PROXY header, the negotiation of TLS, and a startup message or
// a cancel request.

namespace pgtorii::core {

using runtime::task;

namespace {

constexpr std::array refusal{std::byte{'N'}};

constexpr std::array consent{std::byte{'S'}};

void refuse_packet(client& client, const protocol::startup_result& packet)
{
    if (protocol::proxy_protocol_version(client.unread()) != 0)
        client.worker.figures.of(proxy_header_result::unexpected).add();
    client.log(config::message_level::log,
               {.message = packet.error.message,
                .detail = fmt::format("startup packet from host={} port={}", client.peer_name(),
                                      client.peer_port),
                .hint = packet.error.hint});
    if (packet.is_silent) return;
    if (packet.is_before_v3) {
        client.worker.replies.error_response_before_v3(packet.error);
        client.send_replies();
    } else {
        client.send_fatal(packet.error);
    }
}

/// Returns false if no more input will come. That is not logged, because health checks connect
/// without sending anything.
runtime::task<bool> await_header_bytes(client& client, client_wait& wait)
{
    if (client.is_timed_out() || client.is_over()) co_return false;
    wait.continue_step();
    client.note(co_await client.next_events());
    co_return true;
}

/// Consumes the PROXY protocol header, and gives the client the address in it.
runtime::task<header_status> read_proxy_header(client& client, client_wait& wait)
{
    using kind = protocol::proxy_header::kind;
    auto header = protocol::parse_proxy_header(client.unread());
    while (header.what == kind::need_more) {
        if (!co_await await_header_bytes(client, wait)) co_return header_status::failed;
        header = protocol::parse_proxy_header(client.unread());
    }
    if (header.what == kind::missing) co_return header_status::missing;
    if (header.what == kind::invalid) {
        client.worker.figures.of(proxy_header_result::invalid).add();
        client.log(config::message_level::log,
                   fmt::format("invalid PROXY protocol header: {}", header.error),
                   fmt::format("host={} port={}", client.peer_host, client.peer_port));
        co_return header_status::failed;
    }
    for (auto left = header.size; left > 0;) {
        if (client.input.is_empty() && !co_await await_header_bytes(client, wait))
            co_return header_status::failed;
        const auto count = std::min(left, client.input.size());
        client.input.consume(count);
        left -= count;
        client.note(event_client_in);  // input that did not fit into the buffer has no event
    }
    const bool has_address = header.what == kind::proxied;
    client.worker.figures
        .of(has_address ? proxy_header_result::proxied : proxy_header_result::local)
        .add();
    if (has_address) {
        client.peer_host = std::move(header.host);
        client.peer_port = header.port;
    }
    co_return header_status::accepted;
}

void refuse_without_proxy_header(client& client)
{
    client.worker.figures.of(proxy_header_result::missing).add();
    client.log(config::message_level::log,
               {.message = protocol::proxy_header_required,
                .detail = fmt::format("host={} port={}", client.peer_host, client.peer_port),
                .hint = "Enable the PROXY protocol in the load balancer, or remove this address "
                        "from proxy_protocol_networks."});
    client.send_fatal({.sqlstate = "08P01",
                       .message = std::string{protocol::proxy_header_required},
                       .hint = "Connect through the load balancer."});
}

/// Returns false if no session of this instance has the cancel key.
runtime::task<bool> cancel_locally(client& client, const protocol::startup_result& request)
{
    auto& services = client.worker.services;
    const auto owner = services.cancels.find(request.cancel_pid, request.cancel_secret);
    if (!owner) co_return false;
    const runtime::awaited_value<bool> done{client.worker.loop, client.events, event_login};
    services.run_on(owner->worker, [owner, pid = request.cancel_pid, id = request.peer_request_id,
                                    deliver = done.deliver()](worker_context& there) {
        if (!id || there.services.cancels.add_request(pid, *id))
            there.wake(owner->session, event_cancel);
        deliver(true);
    });
    co_await client.wait_until([&] { return done.is_there(); }, {.ends_at = interruption::none});
    co_return true;
}

/// Forwards the cancel request to the other pgtorii instances. Continues if the client has gone,
/// because some drivers do not wait for the close.
runtime::task<cancel_outcome> cancel_at_peers(client& client,
                                              const protocol::startup_result& request)
{
    auto* const peers = client.worker.services.peers;
    if (!peers || (client.settings->peer_hosts.empty() && !client.settings->use_watchdog))
        co_return cancel_outcome{cancel_result::unknown};
    runtime::awaited_value<cancel_outcome> outcome{client.worker.loop, client.events, event_login};
    peers->forward({.key = {request.cancel_pid, request.cancel_secret},
                    .client_host = client.peer_host,
                    .is_encrypted = client.socket.tls() != nullptr,
                    .deliver = outcome.deliver()});
    co_await client.wait_until([&] { return outcome.is_there(); },
                               {.ends_at = interruption::termination});
    if (!outcome.is_there())
        co_return cancel_outcome{cancel_result::failed, "pgtorii is shutting down"};
    co_return outcome.take();
}

runtime::task<> answer_peer(client& peer, const protocol::startup_result& request)
{
    // If the other instance has given up, its client may be running another statement by now.
    peer.socket.expect_input();
    peer.note(event_client_in);
    if (peer.is_gone) co_return;
    const bool is_found = co_await cancel_locally(peer, request);
    peer.send(std::array{is_found ? protocol::peer_cancel_found : protocol::peer_cancel_unknown});
}

/// Passes a cancel request to its session, here or at another instance. Returns when the session
/// has it: a client may send its next statement as soon as this connection closes.
runtime::task<> serve_cancel_request(client& client, const protocol::startup_result& request)
{
    if (request.peer_request_id) {
        co_await answer_peer(client, request);
        co_return;
    }
    if (client.settings->log_client_messages)
        client.log_requested("Cancel message from frontend.",
                             fmt::format("process id: {}", request.cancel_pid));
    cancel_outcome outcome{cancel_result::local};
    if (!co_await cancel_locally(client, request))
        outcome = co_await cancel_at_peers(client, request);
    client.worker.figures.of(outcome.result).add();
    if (outcome.result == cancel_result::unknown)
        client.log(config::message_level::log, "invalid cancel key");
    else if (!outcome.error.empty())
        client.log(config::message_level::log, "could not forward cancel request", outcome.error);
}

}  // namespace

/// Reads until the client has said what it wants, and encrypts the connection where it asks for
/// that. GSSENCRequest is refused with 'N'.
task<bool> client_login::read_startup(protocol::startup_result& asked)
{
    protocol::startup_parser parser;
    // Mostly its first packet has come with it.
    client_.socket.expect_input();
    client_.note(event_client_in);
    const bool is_shutting_down = worker_.services.refuses_logins;
    auto header = header_status::accepted;
    if (worker_.is_load_balancer(client_.peer_host))
        header = co_await read_proxy_header(client_, wait_);
    if (header == header_status::failed) co_return false;
    for (;;) {
        auto packet = parser.parse(client_.input.bytes());
        using kind = protocol::startup_result::kind;
        if (packet.what != kind::need_more) wait_.end_step();
        switch (packet.what) {
        case kind::need_more:
            client_.flush();
            if (client_.is_timed_out() || client_.is_over())
                co_return false;  // silently, as PostgreSQL
            wait_.continue_step();
            client_.note(co_await client_.next_events());
            continue;
        case kind::ssl_request:
            client_.input.consume(packet.consumed);
            if (!co_await answer_ssl_request(parser)) co_return false;
            continue;
        case kind::gssenc_request:
            client_.input.consume(packet.consumed);
            client_.send(refusal);
            continue;
        case kind::cancel_request:
            if (header == header_status::missing && !packet.peer_request_id)
                refuse_without_proxy_header(client_);
            else
                co_await serve_cancel_request(client_, packet);
            co_return false;
        case kind::direct_tls:
            // A client that wants TLS at once can't read a refusal.
            if (!accepts_tls() || !co_await encrypt(parser, true)) co_return false;
            continue;
        case kind::refused: refuse_packet(client_, packet); co_return false;
        case kind::startup_message:
            client_.input.consume(packet.consumed);
            asked = std::move(packet);
            if (header == header_status::missing) {
                refuse_without_proxy_header(client_);
                co_return false;
            }
            if (is_shutting_down) {
                client_.send_fatal(
                    {.sqlstate = "57P03", .message = "the database system is shutting down"});
                co_return false;
            }
            if (!take_client_slot(asked)) co_return false;
            if (asked.needs_negotiation()) {
                worker_.replies.negotiate_protocol_version(asked.minor_served(), asked.negotiated);
                client_.send_replies();
            }
            co_return true;
        }
    }
}

/// One of max_client_connections. False: the house is full, and the client has been told. Only
/// here, so that a full house still serves cancel requests, and a client that wants TLS can read
/// why it is refused.
bool client_login::take_client_slot(const protocol::startup_result& asked)
{
    auto& count = worker_.services.client_count;
    const auto& limits = worker_.limits();
    // An administrator gets into the console of a full house.
    constexpr std::size_t console_places = 10;
    const bool is_for_console = !client_.settings->console_database.empty() &&
                                asked.database == client_.settings->console_database;
    const auto places = limits.client_count + (is_for_console ? console_places : 0);
    // Somebody who only pretends to log in has no right to the last place.
    constexpr std::chrono::seconds patience{1};
    if (count++ < places || worker_.make_room(patience)) {
        client_.slot = client_slot::held;
        worker_.begin_login(client_.id);
        return true;
    }
    worker_.figures.rejected_by(client_limit::total).add();
    --count;
    // Pgpool-II's words, and PostgreSQL's.
    const protocol::pg_error full{.sqlstate = "53300",
                                  .message = limits.is_reserved
                                                 ? "Sorry, too many clients already"
                                                 : "sorry, too many clients already"};
    client_.log(
        config::message_level::log, full.message,
        fmt::format("at most {} may connect{}; user={} database={} host={} port={}",
                    counted(limits.client_count, "client"),
                    limits.is_reserved ? " (num_init_children minus reserved_connections)" : "",
                    asked.user, asked.database, client_.peer_name(), client_.peer_port));
    client_.send_fatal(full);
    return false;
}

/// As at PostgreSQL, there is no TLS on Unix sockets.
bool client_login::accepts_tls() const
{
    return worker_.tls.clients && client_.peer_host != "[local]";
}

task<bool> client_login::answer_ssl_request(protocol::startup_parser& parser)
{
    if (!accepts_tls()) {
        client_.send(refusal);
        co_return true;
    }
    // The client has the next word only after ours: what is here already is not encrypted, and
    // perhaps not the client's.
    if (!client_.input.is_empty()) {
        client_.log(config::message_level::log, "received unencrypted data after SSL request",
                    "This could be either a client-software bug or evidence of an attempted "
                    "man-in-the-middle attack.");
        co_return false;
    }
    client_.send(consent);
    if (!client_.output.is_empty()) co_return false;
    co_return co_await encrypt(parser, false);
}

/// The handshake. `is_direct`: without SSLRequest; its first bytes are in the input. False: the
/// connection is of no use any more.
task<bool> client_login::encrypt(protocol::startup_parser& parser, bool is_direct)
{
    const auto context = worker_.tls.clients;
    if (client_.socket.accept_tls(*context, client_.input.bytes())) co_return false;
    client_.input.consume(client_.input.size());
    for (;;) {
        const auto reached = client_.socket.shake_hands();
        if (reached.has_error()) {
            client_.log(
                config::message_level::log,
                fmt::format("could not accept SSL connection: {}", reached.error().message()),
                fmt::format("host={} port={}", client_.peer_name(), client_.peer_port));
            client_.is_gone = true;
            co_return false;
        }
        if (*reached == runtime::handshake::done) break;
        wait_.continue_step();
        // What comes is the handshake's: note() must not read it.
        client_.note(co_await client_.next_events() & ~std::uint32_t{event_client_in});
        if (client_.is_timed_out() || client_.is_over()) co_return false;
    }
    wait_.end_step();
    parser.encryption_started();
    client_.events.raise(
        event_client_in);  // what came with the handshake's end has no event of its own
    // Without the name, somebody could pass on what was meant for a server of another protocol.
    if (!is_direct || client_.socket.tls()->has_protocol_name()) co_return true;
    client_.log(
        config::message_level::log,
        "received direct SSL connection request without ALPN protocol negotiation extension",
        fmt::format("host={} port={}", client_.peer_name(), client_.peer_port));
    co_return false;
}

}  // namespace pgtorii::core
