#include "core/session/checkout/check_out.hpp"

#include "core/session/analyze/possible_effects.hpp"
#include "core/session/checkout/state_check.hpp"
#include "core/session/failure/recovery.hpp"
#include "core/session/failure/refusal.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/replies/internal_query.hpp"
#include "core/session/route/route.hpp"
#include "core/session/route/standby_transactions.hpp"

#include <chrono>
#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

/// Tests the connection to the primary after a failed catalog lookup, and closes it if it is lost,
/// so that the checkout moves the transaction. After a statement with unknown effects was sent, the
/// transaction could no longer move.
task<> detect_lost_primary(session_state& session, const request_route& route)
{
    auto* const server = session.checkout.main_connection();
    if (!server || server->node() != route.node || session.transaction.is_in_request() ||
        !may_move_transaction(session))
        co_return;
    internal_messages{session.worker(), *server}.sync().send();
    (void)co_await finish_internal(session, *server);
    if (!server->is_broken()) co_return;
    // Any error other than a shutdown, such as a timeout, must fail the transaction.
    const auto* const server_error = session.work().internal.last_error();
    if (server_error && !server_error->sqlstate.starts_with("57P0"))
        session.work().reads.forbid_replay();
    drop_at_checkout(session, *server);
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

/// When load balancing changes, sessions move to their new nodes gradually over this time, because
/// the new node's cache may be cold.
constexpr std::chrono::milliseconds move_period{3000};
/// A session's first wait for its new node to catch up is short, because the lag of the new node
/// may not be known yet.
constexpr std::chrono::milliseconds first_move_wait{50};
constexpr std::chrono::milliseconds move_wait_max{1000};

clock::time_point earliest_move(const client& client)
{
    const auto hash = static_cast<std::int64_t>(balance_key(client) >> 32U);
    return client.cluster().balance_changed_at() + std::chrono::milliseconds{hash} % move_period;
}

/// Returns true if `to` lags too far behind `from` for a wait to succeed.
bool is_far_behind(const cluster_context& cluster, int to, int from)
{
    auto own_lag = cluster.causal.progress_of(from).lag;
    if (own_lag == ha::causal_board::unknown_lag) own_lag = {};
    return cluster.causal.progress_of(to).lag - own_lag > move_wait_max * 3 / 4;
}

/// Aurora's discovered readers report no LSN, and take the place of its reader endpoint.
bool is_reader_endpoint(const ha::cluster_view& view, int node)
{
    const auto& server = view.at(node);
    return server.may_be_several || (server.is_discovered && server.replay_lsn == 0);
}

/// Returns the best node that the session could move to, which may be its current one.
int choose_destination(session_state& session, int assigned)
{
    auto& cluster = session.cluster();
    const auto& client = session.client;
    const auto& view = *cluster.view;
    const int from = session.checkout.balanced_node;
    const bool has_positions =
        client.settings->backend_clustering_mode == config::clustering_mode::streaming_replication;
    const auto excluded = routing::nodes_where(view, [&](const ha::node_view& node) {
        if (!can_serve_reads(cluster, session.checkout, node.id) || node.is_closed) return true;
        if (node.id == from || node.id == view.primary) return false;
        return !has_positions || client.rules()->is_late(node) ||
               (!is_reader_endpoint(view, node.id) && is_far_behind(cluster, node.id, from));
    });
    const int to = assigned_node(client, excluded);
    const auto index = static_cast<std::size_t>(to);
    // The primary takes no additional sessions for a standby that merely lags.
    return excluded[index] || (to != assigned && to == view.primary) ? from : to;
}

/// Returns true once `to` has replayed the LSN of the primary or of `from`, sampled after the
/// session's last read. The session must pause for that: under constant writes, each further read
/// could see something newer.
task<bool> wait_until_caught_up(session_state& session, int to, int from, clock::duration limit)
{
    auto& client = session.client;
    auto& cluster = client.cluster();
    const auto epoch = cluster.balance_epoch();
    const auto until = cluster.loop.now() + limit;
    const auto ticket = cluster.causal.request();
    // The primary serves the reads of a standby that lags too much.
    const bool has_read_there = !is_reader_endpoint(*cluster.view, from) &&
                                !client.rules()->is_late(cluster.view->at(from));
    std::uint64_t seen_lsn = 0;
    do {
        if (cluster.balance_epoch() != epoch) break;
        cluster.add_causal_waiter(client.id);
        const auto old = cluster.causal.progress_of(from);
        if (seen_lsn == 0 && old.sampled >= ticket && has_read_there &&
            !is_on_other_server(session, from))
            seen_lsn = old.lsn;
        const auto next = cluster.causal.progress_of(to);
        if (next.replayed >= ticket || (seen_lsn != 0 && next.lsn >= seen_lsn))
            co_return !is_on_other_server(session, to);
        if (cluster.loop.now() >= until || is_far_behind(cluster, to, from)) break;
    } while (co_await client.wait_for_event(event_causal, until - cluster.loop.now()));
    co_return false;
}

void move_session(session_state& session, int to)
{
    auto& checkout = session.checkout;
    auto* const old = checkout.connection_to(std::exchange(checkout.balanced_node, to));
    // A former primary may have state of the session, whose loss must be reported.
    if (old && old != checkout.main_connection() && !checkout.shares_connections() &&
        old->node() != session.pinning.state_node())
        drop_connection(session, *old);
}

/// Moves a session from a healthy node to the one that the weights and redirect lists give it, if
/// that node has, or soon has, all that the session may have read. Otherwise schedules another
/// attempt. Requires that no transaction or request is open.
task<> review_balanced_node(session_state& session)
{
    auto& client = session.client;
    auto& cluster = session.cluster();
    auto& checkout = session.checkout;
    auto& review = checkout.balance_review;
    const auto epoch = cluster.balance_epoch();
    const int from = checkout.balanced_node;
    const int assigned = assigned_node(client);
    // The router replaces a node that cannot serve reads by itself.
    if (assigned == from || !can_serve_reads(cluster, checkout, from) ||
        !has_fixed_node(*client.settings) || !client.rules()->is_balancing() ||
        checkout.is_exclusive)
        co_return review.settle(epoch);
    if (const auto earliest = earliest_move(client); cluster.loop.now() < earliest)
        co_return review.postpone(epoch, earliest);
    review.postpone(epoch, cluster.loop.now() + std::chrono::seconds{1});
    if (cluster.view->primary < 0 || has_standby_to_check(session.transaction, checkout)) co_return;
    const int to = choose_destination(session, assigned);
    if (to != assigned) cluster.causal.want();  // to learn when the assigned node has caught up
    if (to == from) co_return;
    // The replay LSN behind a reader endpoint is never known.
    if (to != cluster.view->primary && !is_reader_endpoint(*cluster.view, to)) {
        const auto limit = review.has_failed_wait() ? move_wait_max : first_move_wait;
        if (!co_await wait_until_caught_up(session, to, from, limit))
            co_return review.back_off(epoch, cluster.loop.now());
    }
    move_session(session, to);
    if (to == assigned) review.settle(epoch);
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

task<bool> catch_up(session_state& session, int to, int from)
{
    return wait_until_caught_up(session, to, from, first_move_wait);
}

}  // namespace pgtorii::core
