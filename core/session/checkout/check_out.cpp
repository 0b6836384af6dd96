#include "core/session/checkout/check_out.hpp"

#include "core/session/checkout/connection_search.hpp"
#include "core/session/checkout/inline_reset.hpp"
#include "core/session/checkout/lost_transaction.hpp"
#include "core/session/checkout/setup_steps.hpp"
#include "core/session/checkout/statement_preparation.hpp"
#include "core/session/failure/connection_loss.hpp"
#include "core/session/failure/displaced_transaction.hpp"
#include "core/session/failure/failed_request.hpp"
#include "core/session/failure/refused_statement.hpp"
#include "core/session/parts/connections.hpp"
#include "core/session/replies/loss.hpp"
#include "core/session/route/route.hpp"
#include "core/session/route/router.hpp"

namespace pgtorii::core {

using runtime::task;

namespace {

/// Reports to the client that the connection was lost before any of the request was sent.
void report_lost_connection(session_state& session, server_link& link)
{
    auto& client = session.client;
    const int node = link.node();
    auto situation = loss_between_requests(session, true);
    situation.is_awaited = true;
    if (loss_of(situation) == loss::session_ends)
        return client.end_session(connection_lost_error(node));
    client.refuse(error_of_loss(situation, node));
    drop_connection(session, link);
    if (situation.in_transaction) lose_transaction(session);
}

}  // namespace

task<request_outcome> hold_request(session_state& session, request_framing& framing)
{
    if (session.transaction.status() == 'I' && session.checkout.is_blocked_by_pause()) {
        co_await session.checkout.wait_for_resume();
        if (session.client.wants_cancel) (void)analyze_and_route(session, framing);
        const auto outcome = co_await fail_if_canceled(session, framing);
        if (outcome != request_outcome::pending) co_return outcome;
    }
    if (session.transaction.is_displaced() && !co_await move_before_request(session, framing))
        co_return unless_session_ended(session, request_outcome::refused);
    if (session.transaction.is_lost()) {
        if (co_await replace_lost_transaction(session, framing)) co_return request_outcome::pending;
    } else if (!session.transaction.has_unreported_loss() ||
               !refuse_work_after_commit(session, framing)) {
        co_return request_outcome::pending;
    }
    co_return unless_session_ended(session, request_outcome::refused);
}

server_link* check_out_at_once(session_state& session, const request_framing& framing,
                               const request_route& route)
{
    auto& checkout = session.checkout;
    if (checkout.shares_connections() && !checkout.has_pool_slot_for(route.node))
        (void)checkout.take_idle(checkout.budget_of(route.node));
    auto* link = route.node >= 0 ? checkout.connection_to(route.node) : nullptr;
    if (!link) return nullptr;
    link = ready_connection(session, route.node, may_reset_inline(session, framing, *link));
    if (!link || must_check_result_type(session, framing, *link)) return nullptr;
    return is_route_outdated(session, route, *link) ? nullptr : link;
}

server_link* check_out_after_queue(session_state& session, const request_framing& framing,
                                   const request_route& route)
{
    session.work().request.plain_read = nullptr;  // node states may have changed during the wait
    if (session.client.is_over() || session.client.wants_cancel) return nullptr;
    return check_out_at_once(session, framing, route);
}

task<server_link*> check_out(session_state& session, const request_framing& framing,
                             request_route& route)
{
    auto& client = session.client;
    session.work().request.sends_deferred_begin = false;  // replayed state must follow the BEGIN
    for (bool has_lost_connection = false;;) {
        auto* const link = co_await check_out_connection(session, route, &framing);
        if (!link || client.is_over()) co_return nullptr;
        // A cancel request that arrived during the wait would reach the server before the
        // statement, so cancel the statement here.
        if (client.wants_cancel && session.transaction.status() == 'I') {
            client.refuse({});
            co_return nullptr;
        }
        if (!must_check_result_type(session, framing, *link)) co_return link;
        if (!co_await replay_and_describe(session, *link) || client.is_over()) co_return nullptr;
        if (link->is_broken()) {
            // Do not retry after a second loss, which the statement itself may have caused.
            if (std::exchange(has_lost_connection, true) || has_unmovable_state(session) ||
                session.work().portals.has_named()) {
                report_lost_connection(session, *link);
                co_return nullptr;
            }
            drop_at_checkout(session, *link);
            // Give the health check time to detect the failure.
            (void)co_await is_gone(client, session.checkout, route.node);
            continue;
        }
        if (!is_route_outdated(session, route, *link)) co_return link;
        route.node = -1;
    }
}

}  // namespace pgtorii::core
