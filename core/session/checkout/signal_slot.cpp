#include "core/session/checkout/signal_slot.hpp"

#include "core/session/analyze/analyze.hpp"
#include "core/session/parts/connections.hpp"
#include "protocol/byte_reader.hpp"
#include "routing/sql/process_ids.hpp"

#include <algorithm>

namespace pgtorii::core {

namespace {

/// Returns true for a lone call of pg_cancel_backend() or pg_terminate_backend(). Any other
/// statement could hold the extra pool slot for long, or leave state on its connection.
bool only_signals(const routing::query_facts_ptr& facts, std::string_view sql)
{
    if (!facts || facts->is_multi() || !facts->uses_process_ids) return false;
    const auto uses = routing::find_process_ids(sql);
    return uses.has_only_calls && uses.signals.size() == 1 && !uses.signals.front().timeout &&
           uses.backend_pid_calls.empty();
}

bool is_signal_request(const client& client, const session_work& work,
                       const request_framing& framing)
{
    if (!framing.is_whole || !framing.has_end) return false;
    if (framing.type == request_framing::kind::query)
        return only_signals(work.request.facts, *whole_query_text(client.unread()));
    return !work.request.items.empty() && work.request.items.back().type == 'S' &&
           std::ranges::all_of(work.request.items, [](const request_message& item) {
               return item.type == 'S' ||
                      (item.statement && only_signals(item.facts(), item.statement->text));
           });
}

}  // namespace

bool take_slot_for_signal(session_state& session, const request_framing& framing)
{
    auto& checkout = session.checkout;
    if (!session.ids().has_lookups() || checkout.has_slot() || session.transaction.is_open() ||
        session.channels.is_listening() || session.pinning.is_pinned() ||
        !is_signal_request(session.client, session.work(), framing))
        return false;
    if (!checkout.try_primary_slot()) checkout.take_extra_slot();
    return checkout.has_primary_slot() || checkout.has_extra_slot();
}

void release_signal_slot(session_state& session)
{
    auto& checkout = session.checkout;
    while (!checkout.links.empty()) drop_connection(session, *checkout.links.back());
    session.pinning.unpin();
    checkout.release_pool_slots();
}

}  // namespace pgtorii::core
