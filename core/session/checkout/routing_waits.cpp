#include "core/session/checkout/routing_waits.hpp"

#include "core/session/analyze/possible_effects.hpp"
#include "core/session/checkout/rebalancing.hpp"
#include "core/session/checkout/state_check.hpp"
#include "core/session/failure/displaced_transaction.hpp"
#include "core/session/failure/failed_request.hpp"
#include "core/session/failure/refused_statement.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/replies/internal_query.hpp"
#include "core/session/route/route.hpp"
#include "core/session/route/router.hpp"
#include "core/session/route/standby_transactions.hpp"

#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

/// Tests the connection to the primary after a failed catalog lookup, and closes it if it is lost,
/// so that the checkout moves the transaction. After a statement with unknown effects was sent, the
/// transaction could no longer move.
task<> detect_lost_primary(session_state& session, const request_route& route)
{
    auto* const link = session.checkout.main_connection();
    if (!link || link->node() != route.node || session.transaction.is_in_request() ||
        !may_move_transaction(session))
        co_return;
    internal_messages{session.home(), *link}.sync().send();
    (void)co_await finish_internal(session, *link);
    if (!link->is_broken()) co_return;
    // Any error other than a shutdown, such as a timeout, must fail the transaction.
    const auto* const server_error = session.work().internal.last_error();
    if (server_error && !server_error->sqlstate.starts_with("57P0"))
        session.work().reads.forbid_replay();
    drop_at_checkout(session, *link);
}

/// Returns true if a state check has aborted the transaction, for example by statement_timeout.
bool has_check_failed_transaction(const session_state& session)
{
    const auto* const primary = session.checkout.main_connection();
    return primary && primary->status == 'E' && session.transaction.status() == 'T' &&
           !session.transaction.is_in_request() && session.work().internal.last_error();
}

/// Returns true for "invalid role OID" with the session's own role.
bool is_role_dropped(const client& client, const protocol::pg_error& error)
{
    const auto oid = client.pool->role_oid.load();
    return error.sqlstate == "42704" && oid != 0 &&
           error.message.ends_with(fmt::format(" {}", oid));
}

}  // namespace

task<request_route> wait_to_route(session_state& session, request_framing& framing)
{
    auto& work = session.work();
    auto& client = session.client;
    auto route = analyze_and_route(session, framing);
    auto start = session.now();
    auto replay_start = start;  // catalog lookups do not use up causal_reads_timeout
    bool is_causal_waiter = false;
    while (!client.is_over() && !client.wants_cancel && must_wait(session, route)) {
        const bool was_causal_waiter = std::exchange(is_causal_waiter, false);
        if (must_check_state(session, route)) {
            co_await check_state_for_request(session, route);
            if (has_check_failed_transaction(session)) co_return route;
        } else if (session.awaits_session_lookup()) {
            co_await client.wait_until([&] { return !session.awaits_session_lookup(); },
                                       {.ends_at = interruption::cancel});
        } else if (must_review_node(session)) {
            co_await review_balanced_node(session);
            start = replay_start = session.now();
        } else if (work.request.question) {
            const auto until = start + client.settings->catalog_wait_timeout;
            ++work.lookup_count;
            work.request.has_waited =
                !co_await wait_for_facts(session, work.request.question, until);
            replay_start = session.now();
        } else if (const auto left =
                       replay_start + client.settings->causal_reads_timeout - session.now();
                   left.count() <= 0) {
            work.request.has_waited = true;
        } else if (was_causal_waiter) {
            // The transaction's own locks on the standby may be what holds up replay.
            if (work.standby.is_idle()) leave_idle_standby(session);
            (void)co_await client.wait_for_event(event_causal | event_deferred, left);
        } else {
            // The request is routed again first, because a standby's new replay LSN may have just
            // arrived.
            session.cluster().add_causal_waiter(client.id);
            is_causal_waiter = true;
        }
        route = analyze_and_route(session, framing);
    }
    work.request.has_waited = true;
    if (must_answer_locally(work, route)) route = analyze_and_route(session, framing);
    if (work.request.question && !client.is_over()) co_await detect_lost_primary(session, route);
    co_return route;
}

task<request_outcome> refuse_after_routing_wait(session_state& session,
                                                const request_framing& framing)
{
    if (session.client.is_over() || !has_check_failed_transaction(session))
        co_return co_await fail_if_canceled(session, framing);
    auto& client = session.client;
    const auto& error = *session.work().internal.last_error();
    // The role was dropped. End the session as role_check_period soon would, instead of blaming its
    // statement.
    if (client.settings->role_check_period.count() > 0 && is_role_dropped(client, error)) {
        client.end_session({.sqlstate = "57P01",
                            .message = "terminating connection due to administrator command",
                            .detail = "The role of the session has been dropped."});
        co_return co_await fail_if_canceled(session, framing);
    }
    client.refuse(error);
    session.record.tracker.ready('E');
    co_return refuse_request(session, framing);
}

}  // namespace pgtorii::core
