#include "core/session/checkout/outdated_plans.hpp"

#include "core/catalog/database_catalog.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/replies/internal_query.hpp"

namespace pgtorii::core {

namespace {

/// Returns true if the standby is known to have replayed the DDL. That is tracked only with causal
/// reads or the query cache.
bool has_replayed_ddl(const client& client, server_link& link, clock::time_point hidden_at)
{
    if (!client.cluster().cache && client.settings->causal_reads == config::causality::off)
        return false;
    auto& board = client.cluster().causal;
    const auto ticket = link.plan_age.ticket(hidden_at, [&board] { return board.request(); });
    if (board.has_replayed(link.node(), ticket)) return true;
    board.want();
    return false;
}

}  // namespace

bool must_discard_plans(const session_state& session, server_link& link)
{
    const auto hidden_at = session.client.catalog().name_hidden_at();
    const bool is_standby = !session.is_main(link);
    if (link.plan_age.is_current(hidden_at, is_standby)) [[likely]]
        return false;
    // DISCARD takes a snapshot, so it must not precede SET TRANSACTION or LOCK.
    const bool is_allowed =
        link.status == 'I' || (link.status == 'T' && session.work().request.facts &&
                               routing::needs_catalog(*session.work().request.facts));
    return is_allowed && (link.plan_age.is_discard_due(hidden_at, clock::now()) ||
                          has_replayed_ddl(session.client, link, hidden_at));
}

runtime::task<bool> discard_outdated_plans(session_state& session, server_link& link)
{
    const auto now = clock::now();
    const bool has_ddl =
        session.is_main(link) ||
        has_replayed_ddl(session.client, link, session.client.catalog().name_hidden_at());
    internal_messages{session.home(), link}.run("DISCARD PLANS").sync().send();
    if (!co_await finish_internal(session, link)) co_return false;
    link.note_plans_discarded();
    link.plan_age.note_no_plans(now, has_ddl);
    co_return true;
}

}  // namespace pgtorii::core
