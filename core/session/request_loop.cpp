#include "core/session/client_session.hpp"

#include "core/base/time_limits.hpp"
#include "core/session/analyze/pin_rules.hpp"
#include "core/session/checkout/check_out.hpp"
#include "core/session/checkout/deferred_begin.hpp"
#include "core/session/checkout/setup_steps.hpp"
#include "core/session/checkout/state_check.hpp"
#include "core/session/current_request.hpp"
#include "core/session/failure/recovery.hpp"
#include "core/session/failure/refusal.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/read/read.hpp"
#include "core/session/replies/replies.hpp"
#include "core/session/route/route.hpp"
#include "core/session/route/standby_transactions.hpp"
#include "protocol/message.hpp"

#include <chrono>
#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

/// Serves one request up to its ReadyForQuery, and those that were sent ahead meanwhile. Returns
/// false if the session is over. This is a coroutine of its own, so that an idle client costs no
/// memory for what a request needs.
task<bool> serve_request(session_state& session, request_framing framing)
{
    current_request request{session, framing};
    if (auto wait = request.route()) co_await wait;
    if (auto wait = request.answer_locally()) co_await wait;
    if (auto wait = request.check_out()) co_await wait;
    request.send();
    do {
        while (request.is_relaying()) {
            if (auto wait = request.relay())
                co_await wait;
            else if (request.is_relaying())
                request.take_events(co_await session.client.next_events());
        }
        if (auto wait = request.close()) co_await wait;
        if (!request.finish()) co_return false;
        if (auto wait = request.yield_if_due()) co_await wait;
    } while (request.take_queued());
    co_return true;
}

/// As in PgBouncer, a shutdown waits for a client that has a connection in session pooling.
bool outlasts_shutdown(const session_state& session)
{
    return session.client.worker.services.is_stopping &&
           session.client.worker.settings->is_from_pgbouncer_ini &&
           session.client.mode == config::pool_mode::session &&
           !session.checkout.connections.empty();
}

/// Returns true if a shutdown or server_fast_close ends the session, and the client has all its
/// replies and no open transaction.
bool is_finished(const session_state& session)
{
    const bool is_due = (session.client.is_finishing && !outlasts_shutdown(session)) ||
                        session.checkout.must_close_fast();
    return is_due && !session.transaction.is_open() && session.client.output.is_empty() &&
           !session.checkout.has_partial_reply() && !session.stream.drops_until_sync();
}

/// Releases shared connections unless the session is pinned. Returns false if a state check must
/// come first.
bool try_release(session_state& session)
{
    if (session.stream.admitted() == client_stream::admission::has_slot) return true;
    pin_if_tracker_pinned(session);
    if (is_state_check_due(session) && !session.has_deferred_check()) return false;
    release_idle_connections(session);
    return true;
}

// These functions wrap the waits between requests as tasks for begin_work().

task<bool> check_state(session_state& session)
{
    const bool is_recalled = session.has_deferred_check() && session.deferral->is_recalled();
    co_await check_session_state(session);
    session.work().internal.forget_prefetched();
    if (is_recalled && session.checkout.shares_connections() && try_release(session))
        session.cluster().idle.release_unkept();
    co_return true;
}

task<bool> check_standbys(session_state& session)
{
    co_await check_standby_state(session);
    co_return !is_session_over(session);
}

task<bool> admit(session_state& session, std::size_t wanted)
{
    session.idle_time.end();
    session.client.note_activity(session_activity::serving);
    co_await admit_request(session, wanted);
    co_return !is_session_over(session);
}

task<bool> wait_for_message(session_state& session)
{
    co_await wait_for_rest(session,
                           may_await_sync(session) ? fixed_limits.late_sync : partial_request_wait);
    co_return true;
}

/// Does the work that is due while the client has no complete request. Returns a task to await, or
/// an empty one if the session must wait for events or is over.
task<bool> go_idle(session_state& session, bool& is_over)
{
    auto& client = session.client;
    is_over =
        is_session_over(session) || session.idle_time.has_expired(session.transaction.is_open());
    if (is_over) return {};
    // A restore or migration keeps its connections, and so needs one state check for many
    // statements.
    bool keeps_connections =
        session.effects.ddl_series.is_under_way() && session.checkout.shares_connections() &&
        !session.checkout.connections.empty() && !session.transaction.is_open() &&
        session.postpones(fixed_limits.ddl_pause);
    if (session.checkout.shares_connections() && !keeps_connections && !try_release(session))
        return check_state(session);
    if (!session.checkout.shares_connections() && is_state_check_due(session)) [[unlikely]] {
        // The check only lets the session outlive its connection, so a busy one is spared its cost.
        keeps_connections =
            session.cluster().view->leaving < 0 && session.postpones(fixed_limits.state_check);
        if (!keeps_connections) return check_state(session);
    }
    // Read now what a function may have set on a standby, which could be lost while the client is
    // idle.
    if (session.effects.may_have_unknown_state() &&
        has_standby_to_check(session.transaction, session.checkout))
        return check_standbys(session);
    if (session.transaction.is_deferred() && has_deferral_expired(session))
        return begin_between_requests(session);
    if (session.work().standby.is_idle()) leave_idle_standby(session);
    session.idle_time.begin(session.transaction.is_open());
    client.note_activity(session.transaction.status() == 'I'
                             ? session_activity::idle
                             : session_activity::idle_in_transaction);
    if (session.stream.has_partial_request(client.input.size())) return wait_for_message(session);
    if (session.transaction.status() == 'I' && !keeps_connections && session.work().is_done())
        session.rest_work();
    return {};
}

/// Forwards a server's asynchronous messages. Returns false if the connection is lost.
bool read_idle_connection(session_state& session, server_connection& server)
{
    auto& internal = session.work().internal;
    bool is_alive = !session.checkout.is_dead(server) && server.flush();
    while (is_alive && server.transport.is_readable() && session.client.output.is_empty()) {
        internal.set_reading(!server.ledger.is_idle());
        const auto& error = session.work().lost_error;
        const auto* const earlier = error.get();
        is_alive = read_replies(session, server);
        internal.set_reading(false);
        // Do not wait for the close: the loss of another connection meanwhile would clear the
        // error.
        if (error && error.get() != earlier && !error->sqlstate.starts_with("57P0")) return false;
    }
    return is_alive;
}

/// Handles the loss of an idle session's connection. Returns false if the session must end.
bool handle_idle_connection_loss(session_state& session, server_connection& server)
{
    auto& work = session.work();
    // The primary may have changed or be down, so the node with the session's state counts too.
    const bool is_main = &server == session.checkout.main_connection() ||
                         server.node() == session.pinning.state_node();
    if (server.input.is_forwarding()) {
        server.residue.add(residue::broken);
        return false;  // an error cannot follow a partly forwarded message
    }
    const int node = server.node();
    auto situation = loss_between_requests(session, is_main);
    situation.is_terminated_by_admin =
        work.lost_error && !work.lost_error->sqlstate.starts_with("57P0");
    if (loss_of(situation) == loss::session_ends) {
        if (!session.client.is_gone)
            session.client.send_fatal(
                work.lost_error ? *work.lost_error
                                : state_lost_error(session.checkout, session.pinning, node));
        server.residue.add(residue::broken);
        return false;
    }
    if (loss_of(situation) == loss::rolled_back) {
        session.cluster().request_health_check(node);
        lose_idle_transaction(session, server);
        return true;
    }
    // No work was in progress, so the next statement simply gets a new connection.
    if (!work.lost_error) session.cluster().request_health_check(node);
    drop_connection(session, server);
    if (is_main) session.pinning.unpin();  // nothing is left that a pin could protect
    return true;
}

}  // namespace

task<bool> begin_work(session_state& session, bool& is_over)
{
    auto& client = session.client;

    is_over = session.checkout.has_server_events() && !handle_idle_events(session);
    if (is_over) return {};
    for (const auto& each : follow_ups) {
        if (each.is_due(session) && !session.transaction.is_open() && !client.is_over())
            [[unlikely]]
            return each.run(session);
    }
    if (session.channels.is_listening()) [[unlikely]] {
        is_over = !session.channels.deliver();
        if (is_over) return {};
        session.channels.review_pin();
        if (!client.is_over() && is_state_check_due(session)) return check_state(session);
    }
    // Run the session state check at once if its result was prefetched with the check for catalog
    // changes.
    if (session.effects.may_have_unknown_state() && session.work().internal.has_prefetched() &&
        !client.is_over() && !session.effects.ddl_series.is_under_way() &&
        is_state_check_due(session)) [[unlikely]]
        return check_state(session);
    if (session.has_deferred_check() && !client.is_over() && must_run_deferred_check(session))
        [[unlikely]]
        return check_state(session);
    if (is_finished(session)) [[unlikely]] {
        if (session.checkout.must_close_fast())
            client.explain_end("The server connection was replaced, and server_fast_close is on.");
        client.is_ending = true;
        is_over = is_session_over(session);  // sends the FATAL error
        return {};
    }
    // A client that never pauses must also release its connections if others wait.
    if (session.checkout.shares_connections() &&
        (session.checkout.has_waiting_clients() || session.cluster().paused) &&
        !try_release(session))
        return check_state(session);
    const auto framed = read_request(session);
    switch (framed.type) {
    case request_framing::kind::none: return go_idle(session, is_over);
    case request_framing::kind::terminate:
        client.log_input(protocol::frame_header::size);
        is_over = true;
        return {};
    case request_framing::kind::broken: is_over = true; return {};
    case request_framing::kind::over_budget: return admit(session, framed.bytes);
    default:
        session.idle_time.end();
        client.note_activity(session_activity::serving);
        return serve_request(session, framed);
    }
}

void take_events(session_state& session, std::uint32_t events)
{
    session.take_work();
    session.client.note(events);
    note_idle(session, events);
}

bool handle_idle_events(session_state& session)
{
    auto& connections = session.checkout.connections;
    session.client.wants_cancel = false;  // there is no statement to cancel
    for (std::size_t i = 0; i < connections.size();) {
        auto& server = *connections[i];
        const bool is_alive = read_idle_connection(session, server);
        if (is_alive && !must_close_connection(session, server)) {
            ++i;
            continue;
        }
        if (is_alive) {
            if (session.checkout.balanced_node == server.node())
                session.checkout.balanced_node = -1;
            drop_connection(session, server);
        } else if (!handle_idle_connection_loss(session, server)) {
            return false;
        }
    }
    return true;
}

}  // namespace pgtorii::core
