#include "core/session/checkout/check_out.hpp"

#include "core/base/counted.hpp"
#include "core/runtime/loop/task.hpp"
#include "core/session/checkout/custom_setting_names.hpp"
#include "core/session/checkout/deferred_begin.hpp"
#include "core/session/checkout/setup_steps.hpp"
#include "core/session/checkout/state_check.hpp"
#include "core/session/checkout/statement_replay.hpp"
#include "core/session/failure/recovery.hpp"
#include "core/session/failure/refusal.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/replies/internal_query.hpp"
#include "core/session/replies/loss.hpp"
#include "core/session/route/route.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

// Finds a connection for a request. After a failure, the functions that take a `route` may change
// it. They return false if no route is left; the client has then received an error or is gone.

namespace pgtorii::core {

using runtime::task;

namespace {

/// Reports to the client that the connection was lost before any of the request was sent.
void report_lost_connection(session_state& session, server_connection& server)
{
    auto& client = session.client;
    const int node = server.node();
    auto situation = loss_between_requests(session, true);
    situation.is_awaited = true;
    if (loss_of(situation) == loss::session_ends)
        return client.end_session(connection_lost_error(node));
    client.refuse(error_of_loss(situation, node));
    drop_connection(session, server);
    if (situation.in_transaction) lose_transaction(session);
}

/// Returns true if a PAUSE has begun while the request waited for a pool slot or a server. It may
/// have returned already, since the session has no connection.
bool is_overtaken_by_pause(const session_state& session)
{
    return session.transaction.status() == 'I' && session.checkout.is_blocked_by_pause();
}

/// Waits for a primary, for any standby if `is_read`, or for a pause. Returns false if there is
/// none by `until`.
task<bool> wait_for_server(session_state& session, clock::time_point until, bool is_read)
{
    std::function<bool()> stop_condition = [&session, is_read] {
        return is_overtaken_by_pause(session) || (is_read && fallback_standby(session) >= 0);
    };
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
    for (std::size_t i = checkout.connections.size(); i-- > 0;) {
        auto& server = *checkout.connections[i];
        if (server.owning_pool() != session.client.pool && server.node() != checkout.main_node() &&
            server.status == 'I' && server.ledger.is_idle() &&
            !server.residue.has(residue::unknown_state) &&
            server.node() != session.pinning.state_node())
            drop_connection(session, server);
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

/// Waits for a server and sets the node of `route`, unless a pause begins. Returns false if there
/// is none; the client has then received an error.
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
    if (is_overtaken_by_pause(session)) co_return true;
    if (search.is_read && reroute_to_standby(session, route)) co_return true;
    route.node = session.checkout.main_node();
    if (session.transaction.is_in_request()) session.transaction.move_request(route.node);
    // The server may have restarted during the wait. Find that out before the request is sent.
    auto* const held = session.checkout.main_connection();
    if (held && held->ledger.is_idle() && held->transport.is_readable())
        internal_messages{session.worker(), *held}.sync().send();
    co_return true;
}

task<bool> begin_on_next_primary(session_state& session)
{
    auto& client = session.client;
    const auto until = session.now() + client.settings->failover_hold_timeout;
    while (co_await session.checkout.wait_for_primary(until)) {
        auto* const server = co_await move_to_next_primary(session);
        if (!server) co_return false;
        if (co_await resume_displaced(session, *server)) co_return true;
        // This worker's cluster state may still show the lost server as the primary.
        const int node = server->node();
        const bool is_lost = server->is_broken() || !may_begin_on(session.cluster(), *server);
        drop_connection(session, *server);
        if (!is_lost || session.now() >= until) break;
        (void)co_await is_gone(client, session.checkout, node);
    }
    client.refuse(rolled_back_error(session.work().reads.lost_node()));
    lose_transaction(session);
    co_return false;
}

/// Handles a connection that could not be opened.
bool reroute(session_state& session, request_route& route, const opening& outcome)
{
    auto& checkout = session.checkout;
    auto& client = session.client;
    if (client.is_over()) return false;
    const bool is_standby = route.node != checkout.main_node();
    const bool has_transaction = session.transaction.status() != 'I';
    const bool has_room = outcome.what != opening::outcome::no_room;
    if (!has_room && !has_transaction && (client.wants_cancel || !checkout.can_use_primary())) {
        client.refuse(outcome.error);
        return false;
    }
    if (has_room && (is_standby || !has_transaction)) checkout.avoid(route.node);
    if (is_standby) {
        route = resolve(session, {routing::target::primary, routing::reason::no_standby});
        return true;
    }
    auto error = outcome.error;
    if (error.message.empty()) {
        error = {.sqlstate = "08006",
                 .message = fmt::format("failed to create a backend {} connection", route.node)};
    }
    if (outcome.what == opening::outcome::other_defaults) {
        client.end_session(error);
        return false;
    }
    if (loss_of(loss_between_requests(session, true)) == loss::rolled_back) {
        client.send_error(rolled_back_error(route.node));
        lose_transaction(session);
        return false;
    }
    if (has_transaction || checkout.is_exclusive || outcome.rejects_user()) {
        // The transaction's work was lost with its connection. A rejected user must log in again.
        client.end_session(error);
        return false;
    }
    if (outcome.what == opening::outcome::unreachable) {
        // Wait until the control plane has detected the failure, and perhaps found a new primary.
        // The request can move, because without a connection no part of it is on the old primary.
        route.node = -1;
        session.transaction.move_request(-1);
        return true;
    }
    error.severity = "ERROR";
    client.refuse(error);
    return false;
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

/// Reports an error that a server has raised while the session's state was restored. Unless it is
/// due to a cancel request, it is no refusal, and so does not end the session.
void report_server_error(client& client, const protocol::pg_error& error)
{
    if (client.wants_cancel || error.sqlstate == "57014")
        client.refuse(error);
    else
        client.send_error(error);
}

/// Returns true unless the SQLSTATE indicates a failure of the server or the connection.
bool is_statement_error(std::string_view sqlstate)
{
    constexpr std::array<std::string_view, 5> server_failure_classes{"08", "53", "57", "58", "XX"};
    return !std::ranges::contains(server_failure_classes, sqlstate.substr(0, 2));
}

/// Returns true if a healthy server has rejected the replay of the session's state.
bool has_refused_state(const session_state& session, const server_connection& server)
{
    const auto* const error = session.work().internal.last_error();
    return error && is_statement_error(error->sqlstate) && session.transaction.status() == 'I' &&
           !server.is_broken() && !session.pinning.is_pinned() && !has_unmovable_state(session);
}

/// Returns true if the request only resets these settings. An empty list stands for the role and
/// the session authorization.
bool only_resets_settings(const session_work& work, const std::vector<std::string>& names)
{
    using routing::setting_change;
    const auto is_reset = [&names](const routing::query_facts_ptr& facts) {
        if (!facts || facts->is_multi()) return false;
        const auto& first = facts->first();
        if (first.change == setting_change::discard_all) return true;
        if (names.empty()) {
            return first.change == setting_change::reset &&
                   (first.name == "role" || first.name == "session_authorization");
        }
        return first.change == setting_change::reset_all ||
               (first.change == setting_change::reset && names == std::vector{first.name});
    };
    if (work.request.items.empty()) return is_reset(work.request.facts);
    return std::ranges::all_of(work.request.items, [&is_reset](const request_message& item) {
        return !item.statement || is_reset(item.facts());
    });
}

/// Handles a setting that can no longer be replayed. Returns true if the request resets it anyway.
/// Otherwise the client receives an error and continues without the setting, but never under
/// another role than it has chosen.
bool is_served_without_setting(client& client, session_record& record, const session_work& work)
{
    auto error = *work.internal.last_error();
    error.severity = "ERROR";
    if (!work.internal.refused_setting().empty()) {
        const auto lost = record.settings.give_up(work.internal.refused_setting());
        if (only_resets_settings(work, lost)) {
            if (lost.empty()) record.settings.forget_identity();
            return true;
        }
        error.hint = lost.empty()
                         ? "The session can no longer use this role. Run RESET ROLE, RESET "
                           "SESSION AUTHORIZATION or DISCARD ALL."
                         : "The setting could not be restored on another server "
                           "connection, and has been reset to its default.";
    }
    report_server_error(client, error);
    return false;
}

/// Handles a connection that cannot serve the request in its `state`. Sets `must_be_unused` if the
/// next attempt needs a connection that no session has used.
bool handle_unusable_connection(session_state& session, request_route& route,
                                server_connection& server, connection_readiness state,
                                bool& must_be_unused)
{
    if (state == connection_readiness::not_shareable) {
        session.record.tracker.keep_transaction();
        route =
            resolve(session, {routing::target::primary, routing::reason::transaction_isolation});
        return true;
    }
    const bool is_main = route.node == session.checkout.main_node();
    if (is_main && has_refused_state(session, server)) {
        // State left by earlier sessions may be the cause, as with temp_buffers.
        must_be_unused = !must_be_unused && server.lease_count > 1;
        drop_connection(session, server);
        return must_be_unused ||
               is_served_without_setting(session.client, session.record, session.work());
    }
    // The client never sees the error of this replay: the connection is closed, and the primary
    // serves the request.
    opening failed;
    failed.error = connection_lost_error(route.node);
    const auto outcome = loss_of(loss_between_requests(session, is_main));
    if (outcome == loss::session_ends) {
        // Temporary tables, locks and similar state are lost. On another connection the client
        // would continue without noticing that.
        if (session.work().lost_error) failed.error = *session.work().lost_error;
        session.client.end_session(failed.error);
        return false;
    }
    if (outcome == loss::rolled_back) {
        drop_at_checkout(session, server);
        return true;  // the caller restarts the transaction elsewhere, or fails it
    }
    drop_connection(session, server);
    return reroute(session, route, failed);
}

/// Closes a connection that did not take the session's LISTEN channels.
bool handle_failed_reclaim(session_state& session, request_route& route, server_connection& server,
                           bool& must_be_unused)
{
    const auto error = session.work().internal.take_error();
    const bool is_refused = error && !server.is_broken() && !has_unmovable_state(session);
    server.residue.add(residue::broken);
    if (session.client.is_over()) return false;
    if (!is_refused)
        return handle_unusable_connection(session, route, server, connection_readiness::lost,
                                          must_be_unused);
    drop_connection(session, server);
    report_server_error(session.client, *error);
    return false;
}

/// Replays the session's state, and a transaction that has run only settings, on a new connection.
task<bool> repeat_transaction(session_state& session, server_connection& server)
{
    if (!co_await replay_session_state(session, server)) co_return false;
    if (session.transaction.status() != 'E') co_return co_await replay_transaction(session, server);
    co_return co_await begin_failed_transaction(
        session, server, "this transaction has failed on another connection", false);
}

/// Replaces a connection on which other sessions have defined custom settings. If the session has
/// state there, it keeps the connection and adopts those names. Returns the connection to use, or
/// null if the checkout must find one.
task<server_connection*> avoid_foreign_settings(session_state& session, server_connection& server)
{
    auto& checkout = session.checkout;
    const int node = server.node();
    // A standby holds no state of a transaction except the portals that were opened there.
    const bool is_replaceable = node != checkout.main_node()
                                    ? server.status == 'I' || !needs_portal_on(session.work(), node)
                                    : server.status == 'I' && session.transaction.status() == 'I' &&
                                          !must_keep_connection(session, server);
    if (is_replaceable) {
        checkout.log_foreign_settings();
        drop_connection(session, server);
        co_return nullptr;
    }
    if (!has_run_only_settings(session, server)) {
        session.record.custom_names.add_all(server.custom_names);
        co_return &server;
    }
    checkout.log_foreign_settings();
    drop_at_checkout(session, server);
    session.transaction.change_connection();
    const auto outcome = co_await checkout.obtain(node, false, false);
    auto* const other = checkout.connection_to(node);
    const bool is_open = outcome.what == opening::outcome::ready && other;
    if (is_open && co_await repeat_transaction(session, *other)) co_return other;
    if (other) drop_at_checkout(session, *other);
    co_return nullptr;
}

/// Returns true if the read was routed by the WAL position of another server than this one. A
/// standby that has joined the transaction was checked by the routing.
bool reaches_other_server(session_state& session, const request_route& route,
                          const server_connection& server)
{
    return session.work().request.needed_ticket != 0 &&
           route.choice.target == routing::target::balanced &&
           !session.cluster().is_position_known(server) &&
           !server.residue.has(residue::read_transaction);
}

/// Works like ready_connection(), for a connection that the routing may not have seen.
server_connection* ready_for(session_state& session, const request_route& route,
                             bool resets_inline = false)
{
    auto* const server = ready_connection(session, route.node, resets_inline);
    return server && !reaches_other_server(session, route, *server) ? server : nullptr;
}

void leave_other_server(session_state& session, request_route& route)
{
    // Without a primary, the search for a standby must not return to this one.
    if (!session.checkout.can_use_primary()) session.checkout.avoid(route.node);
    if (session.transaction.status() != 'I') session.record.tracker.keep_transaction();
    route = resolve(session, {routing::target::primary, routing::reason::not_replayed});
}

/// Returns the standby that could get BEGIN with the request, if it still owes replies, as to the
/// last transaction's ROLLBACK.
server_connection* busy_standby(session_state& session, const request_route& route)
{
    if (!session.transaction.is_deferred() || !session.work().request.may_begin_on_standby ||
        route.node < 0 || route.node == session.checkout.main_node())
        return nullptr;
    auto* const server = session.checkout.connection_to(route.node);
    return server && !server->ledger.is_idle() ? server : nullptr;
}

}  // namespace

server_connection* check_out_at_once(session_state& session, const request_framing& framing,
                                     const request_route& route)
{
    auto& checkout = session.checkout;
    if (checkout.shares_connections() && !checkout.has_pool_slot_for(route.node))
        (void)checkout.take_idle(checkout.budget_of(route.node));
    auto* server = route.node >= 0 ? checkout.connection_to(route.node) : nullptr;
    if (!server) return nullptr;
    server = ready_for(session, route, may_reset_inline(session, framing, *server));
    if (!server || must_check_result_type(session, framing, *server)) return nullptr;
    return is_route_outdated(session, route, *server) ? nullptr : server;
}

server_connection* check_out_after_queue(session_state& session, const request_framing& framing,
                                         const request_route& route)
{
    session.work().request.plain_read = nullptr;  // node states may have changed during the wait
    if (session.client.is_over() || session.client.wants_cancel) return nullptr;
    return check_out_at_once(session, framing, route);
}

task<server_connection*> check_out(session_state& session, const request_framing& framing,
                                   request_route& route)
{
    auto& client = session.client;
    auto& request = session.work().request;
    if (auto* const busy = busy_standby(session, route)) {
        if (co_await finish_internal(session, *busy)) {
            if (auto* const ready = check_out_after_queue(session, framing, route)) co_return ready;
        }
    }
    // Replayed state must follow the BEGIN.
    request.sends_deferred_begin = request.may_begin_on_standby = false;
    for (bool has_lost_connection = false;;) {
        auto* const server = co_await check_out_connection(session, route, &framing);
        if (!server || client.is_over()) co_return nullptr;
        // A cancel request that arrived during the wait would reach the server before the
        // statement, so cancel the statement here.
        if (client.wants_cancel && session.transaction.status() == 'I') {
            client.refuse({});
            co_return nullptr;
        }
        if (!must_check_result_type(session, framing, *server)) co_return server;
        if (!co_await replay_and_describe(session, *server) || client.is_over()) co_return nullptr;
        if (server->is_broken()) {
            // Do not retry after a second loss, which the statement itself may have caused.
            if (std::exchange(has_lost_connection, true) || has_unmovable_state(session) ||
                session.work().portals.has_named()) {
                report_lost_connection(session, *server);
                co_return nullptr;
            }
            drop_at_checkout(session, *server);
            // Give the health check time to detect the failure.
            (void)co_await is_gone(client, session.checkout, route.node);
            continue;
        }
        if (!is_route_outdated(session, route, *server)) co_return server;
        route.node = -1;
    }
}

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

task<server_connection*> prepare_connection(session_state& session, request_route& route,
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
    if (auto* const server = has_node ? ready_for(session, route) : nullptr) co_return server;
    expect_computed_names(session);
    const bool only_defines = only_defines_custom_settings(session);
    connection_search search{.until = session.now() + client.settings->failover_hold_timeout,
                             .is_read = is_read_for_any_standby(route.choice.reason)};
    while (!client.is_over()) {
        if (route.node < 0 && !co_await find_server(session, route, search)) co_return nullptr;
        if (is_overtaken_by_pause(session)) [[unlikely]] {
            checkout.release_unused_pool_slots();
            co_await checkout.wait_for_resume();
            if (client.wants_cancel) {
                client.refuse({});
                co_return nullptr;
            }
            search.until = session.now() + client.settings->failover_hold_timeout;
            continue;
        }
        if (ends_for_new_primary(session, route.node)) co_return nullptr;
        if (!checkout.has_pool_slot_for(route.node)) {
            if (!has_taken_pool_slot(client, co_await take_slot(session, route))) co_return nullptr;
            continue;
        }
        auto* server = checkout.connection_to(route.node);
        const bool has_transaction =
            session.transaction.status() != 'I' && route.node == checkout.main_node();
        if (!server && has_transaction) {
            if (!co_await handle_lost_primary(session, route, search)) co_return nullptr;
            continue;
        }
        // A transaction of a session with LISTEN is pinned, so it cannot later leave a connection
        // that has other sessions' custom settings.
        const bool is_final = session.channels.must_reclaim(route.node);
        if (!server) {
            const auto outcome = co_await obtain_connection(
                client, checkout, route.node, search.must_be_unused,
                !is_final && (only_defines ||
                              cannot_see_custom_settings(session.transaction, session.work())));
            server = checkout.connection_to(route.node);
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
            co_await rule_out_implicit_state(session, *server);
            if (client.is_over()) co_return nullptr;
        }
        if (reaches_other_server(session, route, *server)) {
            leave_other_server(session, route);
            continue;
        }
        if (exposes_foreign_settings(session, *server, only_defines) ||
            (is_final && !client.settings->allow_empty_custom_settings &&
             !server->custom_names.is_subset_of(session.record.custom_names))) {
            server = co_await avoid_foreign_settings(session, *server);
            if (!server) continue;
        }
        if (request && !has_transaction && !client.is_over() &&
            may_reset_inline(session, *request, *server) &&
            ready_connection(session, route.node, true) &&
            !must_check_result_type(session, *request, *server))
            co_return server;
        const bool is_unstarted = is_unstarted_transaction(session);
        const auto state = co_await replay_state(session, *server);
        if (state == connection_readiness::lost && has_transaction &&
            !has_unmovable_state(session)) {
            search.is_unstarted_transaction = is_unstarted;
            drop_at_checkout(session, *server);
            continue;
        }
        if (server->residue.has(residue::late_cancel) && is_exchangeable(session, *server) &&
            !client.is_over()) {
            drop_connection(session, *server);
            continue;
        }
        if (state == connection_readiness::ready && session.channels.must_reclaim(route.node)) {
            if (co_await session.channels.reclaim(*server)) continue;
            if (!handle_failed_reclaim(session, route, *server, search.must_be_unused))
                co_return nullptr;
            continue;
        }
        if (state == connection_readiness::ready) {
            const bool is_served = co_await replay_statements(session, *server);
            if (client.is_over() || !is_served) co_return nullptr;
            if (!server->is_broken()) co_return server;
        }
        if (client.is_over() ||
            !handle_unusable_connection(session, route, *server, state, search.must_be_unused))
            co_return nullptr;
    }
    co_return nullptr;
}

task<server_connection*> check_out_connection(session_state& session, request_route& route,
                                              const request_framing* request)
{
    for (;;) {
        auto* server = route.node >= 0 ? ready_for(session, route) : nullptr;
        if (!server) server = co_await prepare_connection(session, route, request);
        if (!server || session.client.is_over() || !is_route_outdated(session, route, *server))
            co_return server;
        route.node = -1;
    }
}

task<server_connection*> move_to_next_primary(session_state& session)
{
    auto& transaction = session.transaction;
    transaction.begin_move();
    session.record.tracker.suspend_transaction();
    auto route = resolve(session, {routing::target::primary, routing::reason::statement_kind});
    auto* const server = co_await check_out_connection(session, route);
    session.record.tracker.resume_transaction();
    if (!server || session.client.is_over()) {
        lose_transaction(session);
        co_return nullptr;
    }
    auto& reads = session.work().reads;
    // Nobody watches the servers of a defined name, so any new connection may lead to another one.
    const auto loss_count =
        session.cluster().view->loss_count + (session.client.is_defined() ? 1 : 0);
    if (!reads.may_continue_in(loss_count)) {
        auto error = rolled_back_error(reads.lost_node() >= 0 ? reads.lost_node()
                                                              : session.work().progress.node());
        error.detail += " It may have read commits that the new primary lacks.";
        session.client.refuse(error);
        lose_transaction(session);
        co_return nullptr;
    }
    reads.before_read(session.cluster().view->loss_count);
    transaction.finish_move(server->node());
    co_return server;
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
