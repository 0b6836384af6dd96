#include "core/session/checkout/moved_transaction.hpp"

#include "core/session/checkout/connection_search.hpp"
#include "core/session/failure/connection_loss.hpp"
#include "core/session/failure/failed_request.hpp"
#include "core/session/parts/connections.hpp"
#include "core/session/replies/internal_query.hpp"
#include "core/session/replies/transaction_replay.hpp"
#include "core/session/route/route.hpp"
#include "core/state/loss.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

/// Works like plain_end(), for either protocol.
const routing::statement_facts* sole_end(const unit_at_work& work)
{
    if (work.items.empty()) return plain_end(work);
    if (std::ranges::count(work.items, 'E', &unit_item::type) != 1) return nullptr;
    const auto& run = std::ranges::find(work.items, 'E', &unit_item::type)->statement;
    const auto* const facts = run && run->facts ? &run->facts->first() : nullptr;
    return facts && ends_transaction(*facts) && !facts->chain ? facts : nullptr;
}

task<bool> begin_again(replay_parts session, server_link& link)
{
    if (!co_await replay_transaction(session, link)) co_return false;
    // The level may come from the defaults of the role or the database.
    const auto sql = session.work().reads.savepoint_statements() + "SHOW transaction_isolation";
    if (!co_await run_internal(session, link, sql)) co_return false;
    const auto& level = session.work().own.value;
    co_return level == "read committed" || level == "read uncommitted";
}

task<bool> begin_on_next_primary(connection_parts session)
{
    auto& client = session.client();
    const auto until = session.home().loop.now() + client.settings->failover_hold_timeout;
    while (co_await session.lease().wait_for_primary(until)) {
        auto* const link = co_await move_to_next_primary(session);
        if (!link) co_return false;
        if (co_await begin_again(session, *link)) co_return true;
        // The view may still show the lost server as the primary.
        const int node = link->node();
        const bool is_lost = link->is_spoiled || !may_begin_on(session.cluster(), *link);
        drop_link(client, session.lease(), session.work(), *link);
        if (!is_lost || session.home().loop.now() >= until) break;
        (void)co_await is_gone(client, session.lease(), node);
    }
    client.send_refusal(rolled_back_error(session.work().reads.lost_node));
    lose_transaction(session);
    co_return false;
}

}  // namespace

task<bool> move_transaction(connection_parts session)
{
    auto& work = session.work();
    auto& transaction = session.transaction();
    transaction.is_displaced = false;
    // They must be prepared under the settings of the transaction.
    auto needed = std::exchange(work.needed_statements, {});
    const bool is_moved = co_await begin_on_next_primary(session);
    work.needed_statements = std::move(needed);
    if (!is_moved && sole_end(work)) transaction.end_gone();
    co_return is_moved;
}

task<bool> move_before_request(connection_parts session, unit& what)
{
    (void)analyze_and_route(session, what);
    const auto* const end = what.is_whole ? sole_end(session.work()) : nullptr;
    if (end && end->kind == routing::statement_kind::rollback) {
        lose_transaction(session, session.work().reads.lost_node);
        co_return true;
    }
    if (co_await move_transaction(session)) co_return true;
    if (!session.client().is_over()) skip_request(session, what);
    co_return false;
}

}  // namespace pgtorii::core
