#include "core/session/checkout/deferred_transaction.hpp"

#include "core/session/failure/connection_loss.hpp"
#include "core/session/parts/connections.hpp"
#include "core/session/replies/transaction_replay.hpp"

#include <algorithm>
#include <chrono>

namespace pgtorii::core {

using runtime::task;

bool is_only_begun(const session_record& record, const transaction& transaction, const lease& lease)
{
    return transaction.is_deferred && !transaction.reader_has_queried &&
           !record.settings.has_uncommitted() &&
           std::ranges::none_of(lease.links,
                                [](const auto& link) { return link->in_shared_transaction; });
}

bool has_paused(client& client, const transaction& transaction, unit_at_work& work)
{
    if (work.pause_limit) return work.pause_limit->has_passed();
    // The limit bounds the delay of now() and of the server's timeouts, also for a busy client.
    const bool is_for_standby =
        transaction.reader_has_queried || transaction.expects_standby_only();
    const std::chrono::milliseconds limit{is_for_standby ? 100 : 10};
    if (client.home.loop.now() - work.transaction_began >= limit) return true;
    client.home.loop.arm(work.pause_limit.emplace(client.events, event_deferred), limit);
    return false;
}

task<bool> begin_after_pause(connection_parts session)
{
    const int node = session.transaction().node();
    auto* const link = session.lease().main_link();
    if (link && co_await replay_transaction(session, *link)) co_return true;
    if (link) drop_link(session.client(), session.lease(), session.work(), *link);
    lose_transaction(session, node);
    co_return true;
}

}  // namespace pgtorii::core
