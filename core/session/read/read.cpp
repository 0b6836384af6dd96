#include "core/session/read/read.hpp"

#include "core/session/parts/connections.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/read/admission.hpp"
#include "protocol/message.hpp"

#include <chrono>

namespace pgtorii::core {

using runtime::task;

namespace {

}  // namespace

request_framing read_request(session_state& session)
{
    auto& client = session.client;
    // Start no request while the client has unread replies, so that the output buffer stays
    // bounded.
    if (!client.output.is_empty() || session.checkout.has_partial_reply()) return {};
    for (;;) {
        const auto buffered = client.input.bytes();
        const auto next =
            session.stream.next(buffered, *client.settings, session.transaction.is_in_request());
        using enum client_stream::step::kind;
        switch (next.what) {
        case serve: return next.found;
        case wait:
            if (next.bytes > runtime::worker::buffer_bytes &&
                must_await_admission(session, next.bytes)) [[unlikely]]
                return {.type = request_framing::kind::over_budget, .bytes = next.bytes};
            if (!client.read_more(next.bytes)) return {};
            break;
        case drop: client.input.consume(next.bytes); break;
        case answer:
            client.input.consume(next.bytes);
            send_ready(session);
            if (!client.output.is_empty()) return {};
            break;
        case refuse:
            client.refuse_message(*protocol::peek_header(buffered));
            return {.type = request_framing::kind::broken};
        }
    }
}

request_framing next_segment(session_state& session, server_link& link)
{
    auto& client = session.client;
    for (;;) {
        const auto buffered = client.input.bytes();
        if (const auto count = session.stream.take_dropped(buffered.size())) {
            client.input.consume(count);
            continue;
        }
        const auto header = protocol::peek_header(buffered);
        auto wanted = buffered.size() + 1;
        if (header) {
            if (client.check_message(*header)) {
                client.refuse_message(*header);
                return {.type = request_framing::kind::broken};
            }
            if (header->type == 'X') return {.type = request_framing::kind::terminate};
            const bool is_copy_rest =
                header->type == 'd' || header->type == 'c' || header->type == 'f';
            // COPY data that arrives early waits for the server's CopyInResponse. A standby never
            // sends one.
            const bool may_copy = session.is_main(link) && !link.ledger.is_skipping();
            if (is_copy_rest && may_copy && !link.ledger.is_settled()) {
                send_flush(session.home(), session.work(), link);
                return {};
            }
            if (is_copy_rest || (link.ledger.is_skipping() && header->type != 'S')) {
                session.stream.drop(header->total());
                continue;
            }
            const auto found = session.stream.next_extended(buffered, *client.settings, true);
            if (found.type != request_framing::kind::none) return found;
            wanted = client_stream::wanted_bytes(buffered.size(), *client.settings);
        }
        if (!client.read_more(wanted)) return {};
    }
}

void note_rare_events(session_state& session, std::uint32_t events)
{
    auto& checkout = session.checkout;
    auto& idle_time = session.idle_time;
    if (events & event_cancel_sent) checkout.remove_finished_cancels();
    // Give up the connection reserved for currval() if clients wait. One that starts waiting later
    // ends the reservation itself: see idle_leases.
    if (events & event_reservation && checkout.links.empty() && checkout.is_slot_contended())
        checkout.sequences.end_reservation();
    if (events & event_evicted && idle_time.is_counting()) idle_time.evict();
    if (events & event_limits && idle_time.is_counting()) {
        idle_time.end();
        session.client.refresh_settings();
    }
}

task<> wait_for_rest(session_state& session, std::chrono::milliseconds limit)
{
    auto& client = session.client;
    runtime::deadline pause{client.events, event_pause};
    session.home().loop.arm(pause, limit);
    const auto events = co_await client.next_events();
    client.note(events);
    note_idle(session, events);
    session.stream.note_client_pause(pause.has_passed() && (events & event_client_in) == 0);
}

}  // namespace pgtorii::core
