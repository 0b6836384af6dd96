#include "core/session/read/read.hpp"

#include "core/session/parts/input_buffer.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/parts/session_state.hpp"
#include "protocol/message.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

/// If no memory is released for this long, its holders may be waiting for the same pool slot, or
/// for clients that have stopped sending.
constexpr std::chrono::seconds stall_limit{1};
constexpr std::chrono::milliseconds memory_poll{5};

/// Returns the buffer that an extended request is likely to need. Its length is not known before
/// its end, but only a Parse can exceed the usual limit.
std::size_t expected_bytes(std::span<const std::byte> request, const config::settings& settings)
{
    const auto usual_max = buffered_bytes_max(settings);
    while (const auto header = protocol::peek_header(request)) {
        if (header->type == 'P' && header->total() > usual_max)
            return usual_max + statement_bytes_max(settings);
        request = request.subspan(std::min(header->total(), request.size()));
    }
    return usual_max;
}

task<> wait_for_memory(client& client, std::size_t buffer_bytes)
{
    auto& loop = client.worker.loop;
    const auto timeout = client.settings->query_wait_timeout;
    const auto until = timeout.count() > 0 ? loop.now() + timeout : clock::time_point::max();
    const auto limit = request_memory::limit(*client.settings);
    auto release_count = request_memory::release_count();
    auto released_at = loop.now();
    const auto may_read = [&] {
        const auto count = request_memory::release_count();
        if (std::exchange(release_count, count) != count) released_at = loop.now();
        // One request may be larger than the half that is left.
        const auto used = request_memory::used();
        return used + request_memory::cost_of(buffer_bytes) <= limit || used <= limit / 2 ||
               loop.now() >= std::min(until, released_at + stall_limit);
    };
    co_await client.wait_until(may_read, {.poll_period = memory_poll});
}

/// Returns true if the input buffer may not grow to `wanted` bytes before admit_request(). This
/// holds for any growth beyond a worker's buffer, or many waiting clients would fill both halves.
bool must_await_admission(session_state& session, std::size_t wanted)
{
    const auto& client = session.client;
    if (wanted <= client.input.capacity() ||
        session.stream.admitted() != client_stream::admission::none)
        return false;
    const bool holds_connection = session.checkout.has_slot() ||
                                  !session.checkout.connections.empty() ||
                                  session.transaction.is_open();
    return !holds_connection && request_memory::used() + request_memory::cost_of(wanted) >
                                    request_memory::limit(*client.settings) / 2;
}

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

request_framing next_segment(session_state& session, server_connection& server)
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
            const bool may_copy = session.is_main(server) && !server.ledger.is_skipping();
            if (is_copy_rest && may_copy && !server.ledger.is_settled()) {
                send_flush(session.worker(), session.work(), server);
                return {};
            }
            if (is_copy_rest || (server.ledger.is_skipping() && header->type != 'S')) {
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

std::size_t insert_sync(session_state& session, std::size_t offset)
{
    auto& client = session.client;
    constexpr std::array sync{std::byte{'S'}, std::byte{0}, std::byte{0}, std::byte{0},
                              std::byte{4}};
    // The Sync does the work of a Flush, which alone would tie the next part to the primary.
    const auto next = protocol::whole_message(client.unread().subspan(offset));
    if (next && next->type == 'H' && next->body.empty())
        std::ranges::copy(sync, client.input.bytes().subspan(offset).begin());
    else
        client.input.insert(offset, sync);
    session.stream.note_inserted_sync();
    return offset + sync.size();
}

void note_rare_events(session_state& session, std::uint32_t events)
{
    auto& checkout = session.checkout;
    auto& idle_time = session.idle_time;
    if (events & event_cancel_sent) checkout.remove_finished_cancels();
    // Give up the connection reserved for currval() if clients wait. One that starts waiting later
    // ends the reservation itself: see idle_leases.
    if (events & event_reservation && checkout.connections.empty() && checkout.is_slot_contended())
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
    session.worker().loop.arm(pause, limit);
    const auto events = co_await client.next_events();
    client.note(events);
    note_idle(session, events);
    session.stream.note_client_pause(pause.has_passed() && (events & event_client_in) == 0);
}

task<> admit_request(session_state& session, std::size_t wanted)
{
    using admission = client_stream::admission;
    using outcome = checkout::pool_slot_outcome;
    auto& client = session.client;
    auto& checkout = session.checkout;
    client.begin_request();
    if (checkout.is_blocked_by_pause()) co_await checkout.wait_for_resume();
    auto slot = outcome::missed;
    if (!client.wants_cancel && !client.is_over()) slot = co_await checkout.take_primary_slot(true);
    if (protocol::peek_header(client.unread())->type != 'Q')
        wanted = std::max(wanted, expected_bytes(client.unread(), *client.settings));
    co_await wait_for_memory(client, wanted);
    if (client.is_over()) co_return;
    (void)client.input.prepare(wanted);
    session.stream.admit(client.wants_cancel       ? admission::canceled
                         : slot == outcome::taken  ? admission::has_slot
                         : slot == outcome::missed ? admission::timed_out
                                                   : admission::queue_full);
}

}  // namespace pgtorii::core
