#include "core/session/checkout/deferred_transaction.hpp"

#include "core/base/time_limits.hpp"
#include "core/session/checkout/state_replay.hpp"
#include "core/session/failure/connection_loss.hpp"
#include "core/session/parts/connections.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/replies/transaction_replay.hpp"

#include <algorithm>
#include <chrono>

namespace pgtorii::core {

using runtime::task;

bool has_sent_begin(const server_link& primary)
{
    return primary.status != 'I' || !primary.ledger.is_idle();
}

bool is_unstarted_transaction(const session_state& session)
{
    auto& transaction = session.transaction;
    return transaction.is_deferred() && !transaction.has_read_elsewhere() &&
           !session.record.settings.has_uncommitted() &&
           std::ranges::none_of(session.checkout.links, [&transaction](const auto& link) {
               return link->node() == transaction.node()
                          ? has_sent_begin(*link)
                          : link->residue.has(residue::read_transaction);
           });
}

bool has_deferral_expired(session_state& session)
{
    auto& work = session.work();
    if (work.postponed.is_running()) return false;
    const bool is_for_standby =
        session.transaction.has_read_elsewhere() || session.transaction.expects_standby_only();
    const auto limit = is_for_standby ? fixed_limits.deferred_read : fixed_limits.deferred_begin;
    if (session.now() - work.transaction_began >= limit) return true;
    work.postponed.reset();
    return !session.postpones(limit);
}

void begin_during_read(session_state& session)
{
    if (!has_deferral_expired(session)) return;
    auto* const primary = session.checkout.main_connection();
    if (!primary || has_sent_begin(*primary) || !may_begin_on(session.cluster(), *primary) ||
        lacks_settings(session.record, session.checkout, *primary))
        return;
    primary->transaction_settings = 0;
    send_internal_query(session.home(), *primary,
                        session.record.tracker.modes().begin_statement(false));
}

task<bool> begin_between_requests(session_state& session)
{
    const int node = session.transaction.node();
    auto* const link = session.checkout.main_connection();
    bool can_begin = link != nullptr;
    if (can_begin && lacks_settings(session.record, session.checkout, *link))
        can_begin = co_await replay_settings(session, *link);
    if (can_begin && co_await replay_transaction(session, *link)) co_return true;
    if (link)
        lose_idle_transaction(session, *link);
    else
        lose_transaction(session, node);
    co_return true;
}

}  // namespace pgtorii::core
