#include "core/session/relay/relay.hpp"

#include "core/cache/query_cache.hpp"
#include "core/session/analyze/extended_messages.hpp"
#include "core/session/checkout/check_out.hpp"
#include "core/session/checkout/deferred_begin.hpp"
#include "core/session/failure/recovery.hpp"
#include "core/session/failure/refusal.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/read/read.hpp"
#include "core/session/replies/forwarding.hpp"
#include "core/session/replies/replies.hpp"
#include "core/session/route/route.hpp"
#include "core/session/route/standby_transactions.hpp"
#include "core/session/send/send.hpp"
#include "protocol/message.hpp"

#include <algorithm>
#include <utility>
#include <vector>

namespace pgtorii::core {

using runtime::task;

namespace {

/// Returns true if all input of an unfinished request has been forwarded, and the client must send
/// more. As in Pgpool-II, the idle limits do not apply to COPY data.
bool is_waiting_for_client(const client_stream& stream, const session_work& work,
                           const server_connection& server)
{
    return work.progress.is_open_ended() && stream.streaming_bytes() == 0 &&
           !server.ledger.is_copying_in() && server.output.is_empty();
}

/// Called before a wait for more of a request, or for its replies.
void note_waiting(session_state& session, server_connection& server)
{
    // If the client has paused without a Flush, the server still buffers the end of a long row,
    // which the rest of the request would wait for.
    if (session.work().progress.is_segmented() && server.input.is_in_long_message())
        send_flush(session.worker(), session.work(), server);
    if (!is_waiting_for_client(session.stream, session.work(), server)) return;
    if (server.ledger.is_settled()) {
        session.idle_time.begin(session.transaction.is_open());
    } else if (session.idle_time.is_limited(session.transaction.is_open())) {
        send_flush(session.worker(), session.work(),
                   server);  // or a finished statement would seem to be running
    }
}

/// Forwards all available bytes of a request and its replies. Returns false if the connection is
/// lost.
bool pump_request(session_state& session, server_connection& server)
{
    const auto& progress = session.work().progress;
    // A reply may reopen the request: the server asks for COPY data, or skips messages up to a
    // Sync.
    if (!progress.is_open_ended() && !pump_replies(session, server)) return false;
    return !progress.is_open_ended() || pump(session, server);
}

/// Returns whether the client has sent a cancel request.
bool forward_cancel(session_state& session, server_connection& server)
{
    if (!session.client.wants_cancel) return false;
    session.client.wants_cancel = false;
    cancel_statement(session, server);
    return true;
}

void end_wait(session_state& session, relay_state& state)
{
    if (session.idle_time.has_expired(session.transaction.is_open()))
        state.now = relay_state::status::timed_out;
    else
        (void)forward_cancel(session, *state.server);
}

/// Continues on `server`, or ends the relay if that is null.
void continue_at(relay_state& state, server_connection* server)
{
    state.server = server;
    if (!server) state.now = relay_state::status::done;
}

/// Cleans up after a request that has failed on a standby whose connection is still open.
void clean_up_standby(session_state& session, server_connection& standby)
{
    session.work().pending.parses().for_each([&standby](const prepared_ptr& unconfirmed) {
        if (unconfirmed) standby.statements[unconfirmed->link_name()] = {.id = unknown_statement};
    });
    if (!standby.residue.has(residue::read_transaction)) return;
    roll_back_on_standby(session.worker(), standby);
    session.work().portals.lose({.node = standby.node()});
    session.record.tracker.keep_transaction();  // later reads must see what the request writes
}

/// Records the Bind and Close messages of the request again, for `node`.
void move_portals(session_work& work, int node)
{
    work.portals.forget_journal();
    for (auto& item : work.request.items) {
        if (!item.names_portal || item.is_broken || (item.type != 'B' && item.type != 'C'))
            continue;
        const auto name_at =
            item.offset + protocol::frame_header::size + (item.type == 'C' ? 1U : 0U);
        item.name = work.retry_buffer.messages().substr(name_at, item.name.size());
        work.portals.close(item.name);
        apply_message(work, item);
    }
    work.portals.place(node);
}

/// Routes a request of a transaction block to the primary. Returns false if the client is gone or
/// has received an error.
task<bool> continue_transaction(session_state& session, request_route& route)
{
    if (!session.checkout.main_connection() && may_move_transaction(session)) {
        displace_transaction(session, session.work().progress.node());
        if (!co_await move_transaction(session)) co_return false;
    }
    route.node = session.checkout.main_node();
    co_return true;
}

/// Ends a request that has found no server.
void end_failed_retry(session_state& session, const request_framing& framing,
                      std::span<const std::byte> messages)
{
    auto& client = session.client;
    session.writes.release_cache();  // they may be announced in memcached
    if (session.transaction.status() != 'I')
        client.send_refusal();
    else if (!answer_refusal(session, framing, messages))
        return;
    send_ready(session);
}

/// Sends the request to the primary. Returns null if the client has received an error or is gone.
task<server_connection*> retry_on_primary(session_state& session, const request_framing& framing)
{
    auto& work = session.work();
    auto& client = session.client;
    const auto messages = work.retry_buffer.begin_retry();
    session.record.tracker.forget_standby_snapshot();
    if (auto* const standby = session.checkout.connection_to(work.progress.node())) {
        clean_up_standby(session, *standby);
        // The answers to later reads may be older than what the primary will show.
        const bool has_later_reads = has_queued(work);
        return_queued_to_input(client, work, *standby);
        if (has_later_reads) drop_connection(session, *standby);
    }
    client.flush();
    session.cached_reads.stop_recording();
    work.request.plain_read = nullptr;  // the statement may write after all
    client.log(config::message_level::debug1,
               "retrying a read on the primary because a standby could not serve it");
    // No part of the request is on the original primary, which may have been replaced since.
    session.transaction.move_request(-1);
    request_route route =
        resolve(session, {routing::target::primary, routing::reason::remembered_write});
    const auto* const cache = session.cluster().cache;
    if (cache && cache->shared) co_await session.writes.announce(framing, true);
    const bool is_in_transaction = session.transaction.status() != 'I';
    const bool begins = work.progress.has_sent_deferred_begin;
    drop_marked_results(work);
    server_connection* server = nullptr;
    if (begins)
        server = co_await move_to_next_primary(session);
    else if (!is_in_transaction || co_await continue_transaction(session, route))
        server = co_await check_out_connection(session, route);
    if (!server && !client.is_over()) co_await fail_after_local_error(session);
    if (client.is_over()) co_return nullptr;
    if (!server) {
        end_failed_retry(session, framing, messages);
        co_return nullptr;
    }
    if (work.request.reason == routing::reason::read_balanced) {
        work.request.reason = work.retry_buffer.was_rejected_as_write()
                                  ? routing::reason::remembered_write
                                  : routing::reason::no_standby;
    }
    if (work.retry_buffer.was_rejected_as_write()) work.reads.forbid_replay();
    work.timer.retry(session.now());
    enter_request(work);
    work.progress.send_to(server->node());
    session.transaction.move_request(server->node());
    if (begins) queue_begin(session, *server);
    if (framing.type == request_framing::kind::query) {
        send_query(session, *server, framing, messages);
    } else {
        if (work.request.is_single_statement)
            record_portal(session.transaction, work, server->node());
        else if (is_in_transaction)
            move_portals(work, server->node());
        send_extended(session, *server, messages);
    }
    (void)server->flush();  // the next read detects a failure
    co_return server;
}

/// Retries on the primary a request whose standby has refused it, or gone down, before the client
/// received any of the answer.
task<> retry(session_state& session, relay_state& state, const request_framing& framing)
{
    if (session.client.is_over())
        state.now = relay_state::status::done;
    else
        continue_at(state, co_await retry_on_primary(session, framing));
}

/// Returns true, and drops the lost connection, if the request is to be retried: the client has
/// seen no reply, and the server is down or had rejected the request. If only the connection has
/// ended, the statement or an administrator may be the cause, so there is no retry. The exception
/// is a standby that has not even completed the BEGIN before a read.
task<bool> may_retry_after_loss(session_state& session, server_connection& server)
{
    auto& work = session.work();
    // A recovery conflict may have been reported right after the replies to the previous request.
    if (work.lost_error) (void)work.retry_buffer.schedule_for_error(work.lost_error->sqlstate);
    bool is_blameless = work.retry_buffer.can_retry();
    if (is_blameless && (!work.progress.has_sent_standby_begin || work.lost_error))
        is_blameless =
            co_await is_gone_after_probe(session.client, session.checkout, server.node());
    if (session.client.is_over() || (!is_blameless && !work.retry_buffer.is_due())) co_return false;
    work.retry_buffer.schedule();
    drop_connection(session, server);
    co_return true;
}

task<> retry_after_loss(session_state& session, relay_state& state, const request_framing& framing)
{
    session.client.flush();
    return_queued_to_input(session.client, session.work(), *state.server);
    if (has_queued(session.work())) {
        note_unanswered(session, *state.server);
        state.now = relay_state::status::connection_lost;
        co_return;
    }
    if (co_await may_retry_after_loss(session, *state.server))
        co_await retry(session, state, framing);
    else
        state.now = relay_state::status::connection_lost;
}

/// Serves the next part (segment) of an extended request, or waits once for it or for replies.
task<> relay_segment(session_state& session, relay_state& state)
{
    auto& client = session.client;
    auto& server = *state.server;
    if (may_take_segment(client, server)) {
        const auto segment = co_await serve_segment(session, server);
        if (segment.server != &server || segment.has_arrived)
            co_return continue_at(state, segment.server);
        if (client.is_over()) {
            state.now = relay_state::status::done;
            co_return;
        }
    }
    note_waiting(session, server);
    if (forward_cancel(session, server)) co_return;
    if (session.work().progress.is_segmented() &&
        session.stream.has_partial_request(client.input.size()) &&
        may_take_segment(client, server)) {
        co_await wait_for_rest(session);
        end_wait(session, state);
    } else {
        take_relay_events(session, state, co_await client.next_events());
    }
}

std::string_view text_of_retried(const session_work& work)
{
    if (work.progress.is_query()) return work.retry_buffer.query_text();
    const auto* const executed = work.request.find('E');
    if (!executed || !executed->statement) return {};
    return executed->statement->text;
}

}  // namespace

task<> relay(session_state& session, relay_state& state, const request_framing& framing)
{
    always_assert(state.is_running());
    auto& work = session.work();
    auto& server = *state.server;
    if ((!session.client.input.is_empty() || work.pipeline) && !session.stream.has_inserted_sync())
        [[unlikely]]
        send_ahead(session, server, framing);
    do {
        if (!pump_request(session, server)) return retry_after_loss(session, state, framing);
        const bool is_answered = server.ledger.is_idle() && !work.progress.is_open_ended();
        if (is_answered || session.client.is_over()) {
            if (work.retry_buffer.is_due()) return retry(session, state, framing);
            state.now = relay_state::status::done;
            return {};
        }
        if (session.transaction.status() != 'I' && server.node() != session.transaction.node())
            suspend_idle_timeout(session);
        if (work.standby.is_idle() && server.node() == session.transaction.node())
            leave_idle_standby(session);
        if (work.progress.is_segmented()) return relay_segment(session, state);
        note_waiting(session, server);
    } while (forward_cancel(session, server));
    return {};
}

void take_relay_events(session_state& session, relay_state& state, std::uint32_t events)
{
    session.client.note(events);
    note_idle(session, events);
    end_wait(session, state);
}

void remember_refusal(const session_state& session)
{
    if (!session.work().progress.has_failed() && !session.client.is_over())
        remember_write(session.client, session.record, text_of_retried(session.work()));
}

}  // namespace pgtorii::core
