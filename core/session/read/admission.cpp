#include "core/session/read/admission.hpp"

#include "core/session/parts/request_memory.hpp"
#include "protocol/message.hpp"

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
    auto& loop = client.home.loop;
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

}  // namespace

bool must_await_admission(session_state& session, std::size_t wanted)
{
    const auto& client = session.client;
    if (wanted <= client.input.capacity() ||
        session.stream.admitted() != client_stream::admission::none)
        return false;
    const bool holds_connection = session.checkout.has_slot() || !session.checkout.links.empty() ||
                                  session.transaction.is_open();
    return !holds_connection && request_memory::used() + request_memory::cost_of(wanted) >
                                    request_memory::limit(*client.settings) / 2;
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
