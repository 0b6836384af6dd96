#include "core/session/startup/proxied_client.hpp"

#include "protocol/proxy_header.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace pgtorii::core {

namespace {

/// Returns false if no more input will come. That is not logged, because health checks connect
/// without sending anything.
runtime::task<bool> await_header_bytes(client& client, client_wait& wait)
{
    if (client.is_timed_out() || client.is_over()) co_return false;
    wait.continue_step();
    client.note(co_await client.next_events());
    co_return true;
}

}  // namespace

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
        client.home.figures.of(proxy_header_result::invalid).add();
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
    client.home.figures.of(has_address ? proxy_header_result::proxied : proxy_header_result::local)
        .add();
    if (has_address) {
        client.peer_host = std::move(header.host);
        client.peer_port = header.port;
    }
    co_return header_status::accepted;
}

void refuse_without_proxy_header(client& client)
{
    client.home.figures.of(proxy_header_result::missing).add();
    client.log(config::message_level::log,
               {.message = protocol::proxy_header_required,
                .detail = fmt::format("host={} port={}", client.peer_host, client.peer_port),
                .hint = "Enable the PROXY protocol in the load balancer, or remove this address "
                        "from proxy_protocol_networks."});
    client.send_fatal({.sqlstate = "08P01",
                       .message = std::string{protocol::proxy_header_required},
                       .hint = "Connect through the load balancer."});
}

}  // namespace pgtorii::core
