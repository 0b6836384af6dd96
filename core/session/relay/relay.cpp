#include "core/session/relay/relay.hpp"

#include "core/session/checkout/transaction_keepalive.hpp"
#include "core/session/failure/lost_pipeline.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/read/read.hpp"
#include "core/session/relay/retry_on_primary.hpp"
#include "core/session/relay/segments.hpp"
#include "core/session/relay/streaming.hpp"
#include "core/session/replies/canceled_waits.hpp"
#include "core/session/replies/replies.hpp"
#include "core/session/route/standby_transactions.hpp"
#include "core/session/send/send.hpp"
#include "core/session/send/send_ahead.hpp"

#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

/// Returns true if all input of an unfinished request has been forwarded, and the client must send
/// more. As in Pgpool-II, the idle limits do not apply to COPY data.
bool is_waiting_for_client(const client_stream& stream, const session_work& work,
                           const server_link& link)
{
    return work.progress.is_open_ended() && stream.streaming_bytes() == 0 &&
           !link.ledger.is_copying_in() && link.output.is_empty();
}

/// Called before a wait for more of a request, or for its replies.
void note_waiting(session_state& session, server_link& link)
{
    // If the client has paused without a Flush, the server still buffers the end of a long row,
    // which the rest of the request would wait for.
    if (session.work().progress.is_segmented() && link.input.is_in_long_message())
        send_flush(session.home(), session.work(), link);
    if (!is_waiting_for_client(session.stream, session.work(), link)) return;
    if (link.ledger.is_settled()) {
        session.idle_time.begin(session.transaction.is_open());
    } else if (session.idle_time.is_limited(session.transaction.is_open())) {
        send_flush(session.home(), session.work(),
                   link);  // or a finished statement would seem to be running
    }
}

/// Forwards all available bytes of a request and its replies. Returns false if the connection is
/// lost.
bool pump_request(session_state& session, server_link& link)
{
    const auto& progress = session.work().progress;
    // A reply may reopen the request: the server asks for COPY data, or skips messages up to a
    // Sync.
    if (!progress.is_open_ended() && !pump_replies(session, link)) return false;
    return !progress.is_open_ended() || pump(session, link);
}

/// Returns whether the client has sent a cancel request.
bool forward_cancel(session_state& session, server_link& link)
{
    if (!session.client.wants_cancel) return false;
    session.client.wants_cancel = false;
    cancel_statement(session, link);
    return true;
}

void end_wait(session_state& session, relay_state& state)
{
    if (session.idle_time.has_expired(session.transaction.is_open()))
        state.now = relay_state::status::timed_out;
    else
        (void)forward_cancel(session, *state.link);
}

/// Continues on `link`, or ends the relay if that is null.
void continue_at(relay_state& state, server_link* link)
{
    state.link = link;
    if (!link) state.now = relay_state::status::done;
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

task<> retry_after_loss(session_state& session, relay_state& state, const request_framing& framing)
{
    session.client.flush();
    return_queued_to_input(session.client, session.work(), *state.link);
    if (has_queued(session.work())) {
        note_unanswered(session, *state.link);
        state.now = relay_state::status::link_lost;
        co_return;
    }
    if (co_await may_retry_after_loss(session, *state.link))
        co_await retry(session, state, framing);
    else
        state.now = relay_state::status::link_lost;
}

/// Serves the next part (segment) of an extended request, or waits once for it or for replies.
task<> relay_segment(session_state& session, relay_state& state)
{
    auto& client = session.client;
    auto& link = *state.link;
    if (may_take_segment(client, link)) {
        const auto segment = co_await serve_segment(session, link);
        if (segment.link != &link || segment.has_arrived)
            co_return continue_at(state, segment.link);
        if (client.is_over()) {
            state.now = relay_state::status::done;
            co_return;
        }
    }
    note_waiting(session, link);
    if (forward_cancel(session, link)) co_return;
    if (session.work().progress.is_segmented() &&
        session.stream.has_partial_request(client.input.size()) && may_take_segment(client, link)) {
        co_await wait_for_rest(session);
        end_wait(session, state);
    } else {
        take_relay_events(session, state, co_await client.next_events());
    }
}

}  // namespace

task<> relay(session_state& session, relay_state& state, const request_framing& framing)
{
    always_assert(state.is_running());
    auto& work = session.work();
    auto& link = *state.link;
    if ((!session.client.input.is_empty() || work.pipeline) && !session.stream.has_inserted_sync())
        [[unlikely]]
        send_ahead(session, link, framing);
    do {
        if (!pump_request(session, link)) return retry_after_loss(session, state, framing);
        const bool is_answered = link.ledger.is_idle() && !work.progress.is_open_ended();
        if (is_answered || session.client.is_over()) {
            if (work.retry_buffer.is_due()) return retry(session, state, framing);
            state.now = relay_state::status::done;
            return {};
        }
        if (session.transaction.status() != 'I' && link.node() != session.transaction.node())
            suspend_idle_timeout(session);
        if (work.standby.is_idle() && link.node() == session.transaction.node())
            leave_idle_standby(session);
        if (work.progress.is_segmented()) return relay_segment(session, state);
        note_waiting(session, link);
    } while (forward_cancel(session, link));
    return {};
}

void take_relay_events(session_state& session, relay_state& state, std::uint32_t events)
{
    session.client.note(events);
    note_idle(session, events);
    end_wait(session, state);
}

}  // namespace pgtorii::core
