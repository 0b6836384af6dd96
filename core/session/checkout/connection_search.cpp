#include "core/session/checkout/connection_search.hpp"

#include "core/base/counted.hpp"
#include "core/session/checkout/connection_exchange.hpp"
#include "core/session/checkout/custom_setting_names.hpp"
#include "core/session/checkout/deferred_transaction.hpp"
#include "core/session/checkout/implicit_state.hpp"
#include "core/session/checkout/inline_reset.hpp"
#include "core/session/checkout/release.hpp"
#include "core/session/checkout/rerouting.hpp"
#include "core/session/checkout/setup_steps.hpp"
#include "core/session/checkout/slot_search.hpp"
#include "core/session/checkout/state_check.hpp"
#include "core/session/checkout/statement_preparation.hpp"
#include "core/session/failure/connection_loss.hpp"
#include "core/session/failure/displaced_transaction.hpp"
#include "core/session/parts/connections.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/replies/loss.hpp"
#include "core/session/replies/transaction_replay.hpp"
#include "core/session/route/router.hpp"

#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

/// Waits for a primary, or for any standby if `is_read`. Returns false if there is none by `until`.
task<bool> wait_for_server(session_state& session, clock::time_point until, bool is_read)
{
    std::function<bool()> stop_condition;
    if (is_read) stop_condition = [&session] { return fallback_standby(session) >= 0; };
    co_return co_await session.checkout.wait_for_primary(until, std::move(stop_condition));
}

/// Gets an idle or new connection to `node`. If the primary does not give the session its role,
/// waits briefly for an existing connection. If it rejects the password, also for a client that
/// logs in with the new one.
task<opening> obtain_connection(client& client, checkout& checkout, int node, bool must_be_unused,
                                bool ignores_custom_settings)
{
    constexpr std::chrono::seconds connection_wait{1};
    constexpr std::chrono::seconds password_wait{5};
    auto& cluster = client.cluster();
    const auto began = clock::now();
    // An idle connection may be unfit for this session, or go to another one. Each login that then
    // fails doubles the time for which idle connections are ignored.
    std::chrono::milliseconds backoff{10};
    auto ignores_idle_until = began;
    for (;;) {
        const auto pool = client.pool;
        const auto may_wait = [&] {
            const auto waited = clock::now() - began;
            return node == cluster.view->primary && !client.is_over() && !client.wants_cancel &&
                   (pool->login.is_retired()
                        ? waited < password_wait
                        : waited < connection_wait && cluster.links.has_link(*pool, node));
        };
        const auto may_try = [&] {
            if (!pool->cannot_grow() || !may_wait() ||
                (clock::now() >= ignores_idle_until && cluster.links.has_parked(*pool, node)))
                return true;
            if (cluster.links.has_link(*pool, node)) cluster.recall_idle();
            return false;
        };
        if (pool->cannot_grow())
            co_await client.wait_until(may_try, {.poll_period = std::chrono::milliseconds{2}});
        auto outcome = co_await checkout.obtain(node, must_be_unused, ignores_custom_settings);
        if (!outcome.has_stopped_growth || !may_wait()) co_return outcome;
        ignores_idle_until = clock::now() + std::exchange(backoff, 2 * backoff);
    }
}

/// Closes the idle connections to standbys that have the defaults of the session's former pool.
void leave_former_pool(session_state& session)
{
    auto& checkout = session.checkout;
    for (std::size_t i = checkout.links.size(); i-- > 0;) {
        auto& link = *checkout.links[i];
        if (link.home() != session.client.pool && link.node() != checkout.main_node() &&
            link.status == 'I' && link.ledger.is_idle() &&
            !link.residue.has(residue::unknown_state) &&
            link.node() != session.pinning.state_node())
            drop_connection(session, link);
    }
}

/// The requirements and the progress of a search for a server connection.
struct connection_search {
    clock::time_point until;
    bool is_read;  ///< Any standby may be tried.
    bool must_be_unused = false;
    bool is_unstarted_transaction = false;  ///< The lost server had not received BEGIN.
    protocol::pg_error last_error{.sqlstate = "57P03", .message = "no primary server is available"};
};

protocol::pg_error with_outage(protocol::pg_error error, const ha::outage& outage)
{
    if (outage.detail.empty()) return error;
    error.detail = outage.detail;
    error.hint = outage.hint;
    return error;
}

/// Waits for a server and sets the node of `route`. Returns false if there is none; the client has
/// then received an error.
task<bool> find_server(session_state& session, request_route& route,
                       const connection_search& search)
{
    if (search.is_read && reroute_to_standby(session, route)) co_return true;
    // Try to unpin the session first. A switchover would wait for its pinned connection, while the
    // session waits for the switchover.
    if (session.channels.is_listening()) session.channels.review_pin();
    if (is_state_check_due(session)) co_await check_session_state(session);
    if (!co_await wait_for_server(session, search.until, search.is_read)) {
        session.client.refuse(with_outage(search.last_error, session.cluster().view->outage));
        co_return false;
    }
    if (search.is_read && reroute_to_standby(session, route)) co_return true;
    route.node = session.checkout.main_node();
    if (session.transaction.is_in_request()) session.transaction.move_request(route.node);
    // The server may have restarted during the wait. Find that out before the request is sent.
    auto* const held = session.checkout.main_connection();
    if (held && held->ledger.is_idle() && held->transport.is_readable())
        internal_messages{session.home(), *held}.sync().send();
    co_return true;
}

task<bool> begin_on_next_primary(session_state& session)
{
    auto& client = session.client;
    const auto until = session.now() + client.settings->failover_hold_timeout;
    while (co_await session.checkout.wait_for_primary(until)) {
        auto* const link = co_await move_to_next_primary(session);
        if (!link) co_return false;
        if (co_await resume_displaced(session, *link)) co_return true;
        // This worker's cluster state may still show the lost server as the primary.
        const int node = link->node();
        const bool is_lost = link->is_broken() || !may_begin_on(session.cluster(), *link);
        drop_connection(session, *link);
        if (!is_lost || session.now() >= until) break;
        (void)co_await is_gone(client, session.checkout, node);
    }
    client.refuse(rolled_back_error(session.work().reads.lost_node()));
    lose_transaction(session);
    co_return false;
}

/// The transaction lost its connection before this request was sent. Moves it to the next primary,
/// or else fails it. Returns false if the client is gone or has received an error.
task<bool> handle_lost_primary(session_state& session, request_route& route,
                               connection_search& search)
{
    const bool is_unsent =
        !session.transaction.is_in_request() || session.work().retry_buffer.is_retrying();
    const bool is_unstarted = std::exchange(search.is_unstarted_transaction, false);
    const bool may_move = is_unstarted || (is_unsent && may_move_transaction(session));
    if (!may_move || session.now() >= search.until) co_return reroute(session, route, {});
    (void)co_await is_gone(session.client, session.checkout,
                           route.node);  // lets the health check detect the failure
    bool is_moved = false;
    if (is_unstarted) {
        is_moved = co_await move_to_next_primary(session) != nullptr;
    } else {
        displace_transaction(session, route.node);
        is_moved = co_await move_transaction(session);
    }
    route.node = session.checkout.main_node();
    co_return is_moved;
}

}  // namespace

bool has_taken_pool_slot(client& client, checkout::pool_slot_outcome outcome)
{
    if (outcome == checkout::pool_slot_outcome::taken) return true;
    const auto& settings = *client.settings;
    client.refuse(
        {.sqlstate = "53300",
         .message = "sorry, too many clients already",
         .detail =
             outcome == checkout::pool_slot_outcome::refused
                 ? fmt::format(
                       "The queue for server connections is full with {} (query_wait_queue_max).",
                       counted(settings.query_wait_queue_max, "client"))
                 : fmt::format("No server connection became free within {} s.",
                               settings.query_wait_timeout.count())});
    return false;
}

task<server_link*> prepare_connection(session_state& session, request_route& route,
                                      const request_framing* request)
{
    auto& checkout = session.checkout;
    auto& client = session.client;
    session.work().request.plain_read = nullptr;  // node states may change during the waits
    if (!checkout.has_pool_slot_for(route.node) &&
        !has_taken_pool_slot(client, co_await take_slot(session, route)))
        co_return nullptr;
    // The connection that came with the pool slot is usually ready.
    const bool has_node = route.node >= 0 && !client.is_over();
    if (auto* const link = has_node ? ready_connection(session, route.node) : nullptr)
        co_return link;
    expect_computed_names(session);
    const bool only_defines = only_defines_custom_settings(session);
    connection_search search{.until = session.now() + client.settings->failover_hold_timeout,
                             .is_read = is_read_for_any_standby(route.choice.reason)};
    while (!client.is_over()) {
        if (route.node < 0 && !co_await find_server(session, route, search)) co_return nullptr;
        if (ends_for_new_primary(session, route.node)) co_return nullptr;
        if (!checkout.has_pool_slot_for(route.node)) {
            if (!has_taken_pool_slot(client, co_await take_slot(session, route))) co_return nullptr;
            continue;
        }
        auto* link = checkout.connection_to(route.node);
        const bool has_transaction =
            session.transaction.status() != 'I' && route.node == checkout.main_node();
        if (!link && has_transaction) {
            if (!co_await handle_lost_primary(session, route, search)) co_return nullptr;
            continue;
        }
        // A transaction of a session with LISTEN is pinned, so it cannot later leave a connection
        // that has other sessions' custom settings.
        const bool is_final = session.channels.must_reclaim(route.node);
        if (!link) {
            const auto outcome = co_await obtain_connection(
                client, checkout, route.node, search.must_be_unused,
                !is_final && (only_defines ||
                              cannot_see_custom_settings(session.transaction, session.work())));
            link = checkout.connection_to(route.node);
            if (outcome.what != opening::outcome::ready) {
                if (!outcome.error.sqlstate.empty())
                    search.last_error = outcome.error;
                else
                    search.last_error.detail = fmt::format("Could not connect to server {}: {}.",
                                                           route.node, outcome.error.message);
                search.last_error.severity = "ERROR";
                if (!reroute(session, route, outcome)) co_return nullptr;
                continue;
            }
            leave_former_pool(session);
            co_await rule_out_implicit_state(session, *link);
            if (client.is_over()) co_return nullptr;
        }
        if (exposes_foreign_settings(session, *link, only_defines) ||
            (is_final && !client.settings->allow_empty_custom_settings &&
             !link->custom_names.is_subset_of(session.record.custom_names))) {
            link = co_await avoid_foreign_settings(session, *link);
            if (!link) continue;
        }
        if (request && !has_transaction && !client.is_over() &&
            may_reset_inline(session, *request, *link) &&
            ready_connection(session, route.node, true) &&
            !must_check_result_type(session, *request, *link))
            co_return link;
        const bool is_unstarted = is_unstarted_transaction(session);
        const auto state = co_await replay_state(session, *link);
        if (state == connection_readiness::lost && has_transaction &&
            !has_unmovable_state(session)) {
            search.is_unstarted_transaction = is_unstarted;
            drop_at_checkout(session, *link);
            continue;
        }
        if (link->residue.has(residue::late_cancel) && is_exchangeable(session, *link) &&
            !client.is_over()) {
            drop_connection(session, *link);
            continue;
        }
        if (state == connection_readiness::ready && session.channels.must_reclaim(route.node)) {
            if (co_await session.channels.reclaim(*link)) continue;
            if (!handle_failed_reclaim(session, route, *link, search.must_be_unused))
                co_return nullptr;
            continue;
        }
        if (state == connection_readiness::ready) {
            const bool is_served = co_await replay_statements(session, *link);
            if (client.is_over() || !is_served) co_return nullptr;
            if (!link->is_broken()) co_return link;
        }
        if (client.is_over() ||
            !handle_unusable_connection(session, route, *link, state, search.must_be_unused))
            co_return nullptr;
    }
    co_return nullptr;
}

task<server_link*> check_out_connection(session_state& session, request_route& route,
                                        const request_framing* request)
{
    for (;;) {
        auto* link = route.node >= 0 ? ready_connection(session, route.node) : nullptr;
        if (!link) link = co_await prepare_connection(session, route, request);
        if (!link || session.client.is_over() || !is_route_outdated(session, route, *link))
            co_return link;
        route.node = -1;
    }
}

task<server_link*> move_to_next_primary(session_state& session)
{
    auto& transaction = session.transaction;
    transaction.begin_move();
    session.record.tracker.suspend_transaction();
    auto route = resolve(session, {routing::target::primary, routing::reason::statement_kind});
    auto* const link = co_await check_out_connection(session, route);
    session.record.tracker.resume_transaction();
    if (!link || session.client.is_over()) {
        lose_transaction(session);
        co_return nullptr;
    }
    auto& reads = session.work().reads;
    if (!reads.may_continue_in(session.cluster().view->loss_count)) {
        auto error = rolled_back_error(reads.lost_node() >= 0 ? reads.lost_node()
                                                              : session.work().progress.node());
        error.detail += " It may have read commits that the new primary lacks.";
        session.client.refuse(error);
        lose_transaction(session);
        co_return nullptr;
    }
    reads.before_read(session.cluster().view->loss_count);
    transaction.finish_move(link->node());
    co_return link;
}

task<bool> move_transaction(session_state& session)
{
    auto& work = session.work();
    auto& transaction = session.transaction;
    // The request's prepared statements must be replayed later, under the settings of the
    // transaction.
    auto needed = std::exchange(work.needed_statements, {});
    const bool is_moved = co_await begin_on_next_primary(session);
    work.needed_statements = std::move(needed);
    session.client.send_refusal();
    if (!is_moved && transaction_end_of_request(work)) transaction.end_lost();
    co_return is_moved;
}

}  // namespace pgtorii::core
