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

/// Waits until `link` has answered its part of a request that continues elsewhere. Returns false if
/// the connection is lost, the server reports an error or asks for COPY data, or the session is
/// over.
task<bool> await_segment_replies(session_state& session, server_link& link)
{
    auto& client = session.client;
    if (link.ledger.is_settled()) co_return !link.ledger.is_skipping();
    send_flush(session.home(), session.work(), link);
    bool can_continue = true;
    const auto has_ended = [&] {
        if (std::exchange(client.wants_cancel, false)) cancel_statement(session, link);
        can_continue = pump_replies(session, link) && !client.is_over();
        // After a CopyInResponse, the server waits for the client's next message.
        return !can_continue || link.ledger.is_settled() || link.ledger.is_skipping() ||
               session.work().progress.is_streaming();
    };
    co_await client.wait_until(has_ended, {.ends_at = interruption::termination});
    // The caller's next pump() detects the loss.
    if (!can_continue && !client.is_over()) link.residue.add(residue::lost);
    co_return link.ledger.is_settled() && !link.ledger.is_skipping() && can_continue;
}

/// Returns a connection for a part of a request that must go to another node. Returns null if the
/// client has received an error or is gone.
task<server_link*> connection_for_segment(session_state& session, request_route& route)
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
task<> serve_command_segment(session_state& session, server_link& link,
                             const request_framing& framing)
{
    auto& work = session.work();
    work.progress.awaits_bind = false;
    if (!co_await await_segment_replies(session, link) || !may_take_segment(session.client, link))
        co_return;
    auto answer = framing.bytes == 0 ? answer_command_query(session)
                                     : answer_command_messages(session, framing);
    if (co_await answer || session.client.is_over()) co_return;
    work.progress.fail();
    session.record.tracker.failed();
    internal_messages{session.home(), link}
        .only_parse("pgtorii: another part of this request has failed")
        .send();
    work.progress.send_to(link.node());
    (void)co_await await_segment_replies(session, link);
}

}  // namespace

bool may_take_segment(const client& client, const server_link& link)
{
    return client.output.is_empty() && link.output.size() < server_link::output_bytes_max &&
           link.ledger.size() < ledger_size_max && !link.input.is_in_long_message();
}

task<served_segment> serve_segment(session_state& session, server_link& link)
{
    auto& client = session.client;
    const served_segment nothing{&link, false};
    const served_segment stopped{&link, true};
    session.work().request.has_waited = false;
    if (has_pending_state_change(session.work(), link) &&
        !co_await await_segment_replies(session, link))
        co_return stopped;
    auto segment = next_segment(session, link);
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
        co_await serve_command_segment(session, link, segment);
        co_return stopped;
    }
    session.causal.take_ticket(session.record.tracker);
    session.work().request.catalog_revision = client.catalog().revision();
    auto route = analyze_and_route(session, segment);
    if (must_wait(session, route)) {
        // An error from the wait must not overtake the replies to earlier messages.
        if (!co_await await_segment_replies(session, link)) co_return stopped;
        route = co_await wait_to_route(session, segment);
        if (client.is_over()) co_return nothing;
        if (client.wants_cancel) {
            client.refuse({});
            co_await fail_segment(session, segment.is_whole);
            co_return served_segment{};
        }
    }
    if (route.choice.reason == routing::reason::portal_place && route.node != link.node() &&
        !link.ledger.is_settled() && !link.ledger.is_skipping() && !link.ledger.is_copying_in()) {
        // An unanswered COMMIT or ROLLBACK may close the portal, so the next call routes it again.
        session.work().portals.rewind();
        session.work().names.rewind();
        (void)co_await await_segment_replies(session, link);
        co_return stopped;
    }
    if (session.work().request.is_command) {
        co_await serve_command_segment(session, link, segment);
        co_return stopped;
    }
    client.log_input(segment.bytes);
    if (std::exchange(session.work().progress.awaits_bind, false) && !link.ledger.is_skipping()) {
        // After a cache hit only the Sync is left, which the next call serves.
        if (co_await session.cached_reads.answer_after_describe(segment, route, link))
            co_return stopped;
        if (client.is_over()) co_return nothing;
    }
    auto* next_connection = &link;
    // After an error only the Sync is left, which must go to this server. So must every message
    // during COPY FROM STDIN.
    if (link.ledger.is_skipping() || link.ledger.is_copying_in()) route.node = link.node();
    if (route.node != link.node()) {
        // Wait for this server before changing to another. After an error, the rest of the request
        // is dropped.
        if (!co_await await_segment_replies(session, link)) co_return stopped;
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
    if (may_conflict(session) && !link.ledger.is_skipping() && !link.ledger.is_copying_in() &&
        conflict_of(session, segment, *next_connection)) {
        // The error must not overtake the replies to earlier messages.
        if (!co_await await_segment_replies(session, link)) co_return stopped;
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
