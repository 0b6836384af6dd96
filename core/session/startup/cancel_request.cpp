#include "core/session/startup/cancel_request.hpp"

#include "core/peers/cancel_forwarder.hpp"
#include "core/runtime/loop/awaited_value.hpp"

#include <fmt/format.h>

#include <array>

namespace pgtorii::core {

namespace {

/// Returns false if no session of this instance has the cancel key.
runtime::task<bool> cancel_locally(client& client, const protocol::startup_result& request)
{
    auto& services = client.home.services;
    const auto owner = services.cancels.find(request.cancel_pid, request.cancel_secret);
    if (!owner) co_return false;
    const runtime::awaited_value<bool> done{client.home.loop, client.events, event_login};
    services.run_on(owner->worker, [owner, pid = request.cancel_pid, id = request.peer_request_id,
                                    deliver = done.deliver()](session_home& worker) {
        if (!id || worker.services.cancels.add_request(pid, *id))
            worker.wake(owner->session, event_cancel);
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
    auto* const peers = client.home.services.peers;
    if (!peers || (client.settings->peer_hosts.empty() && !client.settings->use_watchdog))
        co_return cancel_outcome{cancel_result::unknown};
    runtime::awaited_value<cancel_outcome> outcome{client.home.loop, client.events, event_login};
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

}  // namespace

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
    client.home.figures.of(outcome.result).add();
    if (outcome.result == cancel_result::unknown)
        client.log(config::message_level::log, "invalid cancel key");
    else if (!outcome.error.empty())
        client.log(config::message_level::log, "could not forward cancel request", outcome.error);
}

}  // namespace pgtorii::core
