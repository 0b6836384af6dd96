#include "core/session/relay/relay.hpp"

#include "core/session/analyze/extended_messages.hpp"
#include "core/session/checkout/check_out.hpp"
#include "core/session/checkout/setup_steps.hpp"
#include "core/session/failure/recovery.hpp"
#include "core/session/local/local.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/read/read.hpp"
#include "core/session/replies/forwarding.hpp"
#include "core/session/replies/replies.hpp"
#include "core/session/route/route.hpp"
#include "core/session/route/standby_transactions.hpp"
#include "core/session/send/send.hpp"
#include "protocol/message.hpp"

#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

/// Waits until `server` has answered its part of a request that continues elsewhere. Returns false
/// if the connection is lost, the server reports an error or asks for COPY data, or the session is
/// over.
task<bool> await_segment_replies(session_state& session, server_connection& server)
{
    auto& client = session.client;
    if (server.ledger.is_settled()) co_return !server.ledger.is_skipping();
    send_flush(session.worker(), session.work(), server);
    bool can_continue = true;
    const auto has_ended = [&] {
        if (std::exchange(client.wants_cancel, false)) cancel_statement(session, server);
        can_continue = pump_replies(session, server) && !client.is_over();
        // After a CopyInResponse, the server waits for the client's next message.
        return !can_continue || server.ledger.is_settled() || server.ledger.is_skipping() ||
               session.work().progress.is_streaming();
    };
    co_await client.wait_until(has_ended, {.ends_at = interruption::termination});
    // The caller's next pump() detects the loss.
    if (!can_continue && !client.is_over()) server.residue.add(residue::lost);
    co_return server.ledger.is_settled() && !server.ledger.is_skipping() && can_continue;
}

/// Returns a connection for a part of a request that must go to another node. Returns null if the
/// client has received an error or is gone.
task<server_connection*> connection_for_segment(session_state& session, request_route& route)
{
    auto* next_connection = session.checkout.connection_to(route.node);
    const bool serves_request = next_connection && next_connection->ledger.awaits_sync() &&
                                next_connection->ledger.is_settled();
    if (!serves_request) next_connection = ready_connection(session, route.node);
    if (!next_connection) next_connection = co_await prepare_connection(session, route);
    co_return next_connection;
}

/// Answers a pgtorii command that follows messages for a server. If it fails, the server's part of
/// the request fails too. An empty `framing` stands for a Query.
task<> serve_command_segment(session_state& session, server_connection& server,
                             const request_framing& framing)
{
    auto& work = session.work();
    work.progress.awaits_bind = false;
    if (!co_await await_segment_replies(session, server) ||
        !may_take_segment(session.client, server))
        co_return;
    auto answer = framing.bytes == 0 ? answer_command_query(session)
                                     : answer_command_messages(session, framing);
    if (co_await answer || session.client.is_over()) co_return;
    work.progress.fail();
    session.record.tracker.failed();
    internal_messages{session.worker(), server}
        .only_parse("pgtorii: another part of this request has failed")
        .send();
    work.progress.send_to(server.node());
    (void)co_await await_segment_replies(session, server);
}

}  // namespace

bool may_take_segment(const client& client, const server_connection& server)
{
    return client.output.is_empty() && server.output.size() < server_connection::output_bytes_max &&
           server.ledger.size() < ledger_size_max && !server.input.is_in_long_message();
}

task<served_segment> serve_segment(session_state& session, server_connection& server)
{
    auto& client = session.client;
    const served_segment nothing{&server, false};
    const served_segment stopped{&server, true};
    session.work().request.has_waited = session.work().request.may_wait_for_replay = false;
    if (has_pending_state_change(session.work(), server) &&
        !co_await await_segment_replies(session, server))
        co_return stopped;
    auto segment = next_segment(session, server);
    switch (segment.type) {
    case request_framing::kind::none: co_return nothing;
    case request_framing::kind::broken: client.is_ending = true; co_return nothing;
    case request_framing::kind::terminate:
        client.log_input(protocol::frame_header::size);
        client.is_gone = true;
        co_return nothing;
    default: break;
    }
    if (segment.bytes == 0 && is_command_query(client)) {
        co_await serve_command_segment(session, server, segment);
        co_return stopped;
    }
    session.causal.take_ticket(session.record.tracker);
    session.work().request.catalog_revision = client.catalog().revision();
    auto route = analyze_and_route(session, segment);
    if (must_wait(session, route)) {
        // An error from the wait must not overtake the replies to earlier messages.
        if (!co_await await_segment_replies(session, server)) co_return stopped;
        route = co_await wait_to_route(session, segment);
        if (client.is_over()) co_return nothing;
        if (client.wants_cancel) {
            client.refuse({});
            co_await fail_segment(session, segment.is_whole);
            co_return served_segment{};
        }
    }
    if (route.choice.reason == routing::reason::portal_place && route.node != server.node() &&
        !server.ledger.is_settled() && !server.ledger.is_skipping() &&
        !server.ledger.is_copying_in()) {
        // An unanswered COMMIT or ROLLBACK may close the portal, so the next call routes it again.
        session.work().portals.rewind();
        session.work().names.rewind();
        (void)co_await await_segment_replies(session, server);
        co_return stopped;
    }
    if (session.work().request.is_command) {
        co_await serve_command_segment(session, server, segment);
        co_return stopped;
    }
    client.log_input(segment.bytes);
    if (std::exchange(session.work().progress.awaits_bind, false) && !server.ledger.is_skipping()) {
        // After a cache hit only the Sync is left, which the next call serves.
        if (co_await session.cached_reads.answer_after_describe(segment, route, server))
            co_return stopped;
        if (client.is_over()) co_return nothing;
    }
    auto* next_connection = &server;
    // After an error only the Sync is left, which must go to this server. So must every message
    // during COPY FROM STDIN.
    if (server.ledger.is_skipping() || server.ledger.is_copying_in()) route.node = server.node();
    if (route.node != server.node()) {
        // Wait for this server before changing to another. After an error, the rest of the request
        // is dropped.
        if (!co_await await_segment_replies(session, server)) co_return stopped;
        if (segment.bytes == 0) require_statements_of_query(session);
        const auto wanted_at = session.now();
        next_connection = co_await connection_for_segment(session, route);
        session.work().timer.wait_time += session.now() - wanted_at;
        if (client.is_over()) co_return nothing;
        if (!next_connection) {
            co_await fail_segment(session, segment.is_whole);
            co_return served_segment{};
        }
    }
    if (may_conflict(session) && !server.ledger.is_skipping() && !server.ledger.is_copying_in() &&
        conflict_of(session, segment, *next_connection)) {
        // The error must not overtake the replies to earlier messages.
        if (!co_await await_segment_replies(session, server)) co_return stopped;
        if (refuse_conflict(session, segment, *next_connection)) {
            co_await fail_segment(session, segment.is_whole);
            co_return served_segment{};
        }
    }
    session.work().request.reason = route.choice.reason;
    send_request(session, *next_connection, segment);
    co_return served_segment{next_connection, true};
}

}  // namespace pgtorii::core
