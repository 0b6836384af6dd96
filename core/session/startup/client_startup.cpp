// Reads a client's first packets, and negotiates TLS.

#include "core/session/startup/client_login.hpp"

#include "core/base/counted.hpp"
#include "core/links/connection_budget.hpp"
#include "core/runtime/tls/tls_stream.hpp"
#include "core/session/startup/cancel_request.hpp"
#include "core/session/startup/proxied_client.hpp"
#include "protocol/proxy_header.hpp"

#include <array>

namespace pgtorii::core {

using runtime::task;

namespace {

constexpr std::array refusal{std::byte{'N'}};

constexpr std::array consent{std::byte{'S'}};

void refuse_packet(client& client, const protocol::startup_result& packet)
{
    if (protocol::proxy_protocol_version(client.unread()) != 0)
        client.home.figures.of(proxy_header_result::unexpected).add();
    client.log(config::message_level::log,
               {.message = packet.error.message,
                .detail = fmt::format("startup packet from host={} port={}", client.peer_name(),
                                      client.peer_port),
                .hint = packet.error.hint});
    if (packet.is_silent) return;
    if (packet.is_before_v3) {
        client.home.replies.error_response_before_v3(packet.error);
        client.send_replies();
    } else {
        client.send_fatal(packet.error);
    }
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
    const bool is_shutting_down = home_.services.refuses_logins;
    auto header = header_status::accepted;
    if (home_.is_load_balancer(client_.peer_host))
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
                home_.replies.negotiate_protocol_version(asked.minor_served(), asked.negotiated);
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
    auto& count = home_.services.client_count;
    const auto& limits = home_.limits();
    // An administrator gets into the console of a full house.
    constexpr std::size_t console_places = 10;
    const bool is_for_console = !client_.settings->console_database.empty() &&
                                asked.database == client_.settings->console_database;
    const auto places = limits.client_count + (is_for_console ? console_places : 0);
    // Somebody who only pretends to log in has no right to the last place.
    constexpr std::chrono::seconds patience{1};
    if (count++ < places || home_.make_room(patience)) {
        client_.slot = client_slot::held;
        home_.begin_login(client_.id);
        return true;
    }
    home_.figures.rejected_by(client_limit::total).add();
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
    return home_.tls.clients && client_.peer_host != "[local]";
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
    const auto context = home_.tls.clients;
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
