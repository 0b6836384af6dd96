#include "core/session/request_loop.hpp"

#include "core/base/time_limits.hpp"
#include "core/session/analyze/analyze.hpp"
#include "core/session/analyze/long_statement.hpp"
#include "core/session/analyze/pin_rules.hpp"
#include "core/session/checkout/checkout.hpp"
#include "core/session/checkout/connection_search.hpp"
#include "core/session/checkout/custom_setting_names.hpp"
#include "core/session/checkout/deferred_transaction.hpp"
#include "core/session/checkout/release.hpp"
#include "core/session/checkout/routing_waits.hpp"
#include "core/session/checkout/shared_channels.hpp"
#include "core/session/checkout/signal_slot.hpp"
#include "core/session/checkout/slot_search.hpp"
#include "core/session/checkout/state_check.hpp"
#include "core/session/checkout/statement_preparation.hpp"
#include "core/session/checkout/transaction_keepalive.hpp"
#include "core/session/failure/connection_loss.hpp"
#include "core/session/failure/failed_request.hpp"
#include "core/session/failure/refused_statement.hpp"
#include "core/session/finish/finish.hpp"
#include "core/session/idle_events.hpp"
#include "core/session/local/cached_reads.hpp"
#include "core/session/local/deferred_begin.hpp"
#include "core/session/local/extended_commands.hpp"
#include "core/session/local/local.hpp"
#include "core/session/parts/connections.hpp"
#include "core/session/read/admission.hpp"
#include "core/session/read/read.hpp"
#include "core/session/relay/relay.hpp"
#include "core/session/replies/replies.hpp"
#include "core/session/route/batches.hpp"
#include "core/session/route/route.hpp"
#include "core/session/route/session_setup.hpp"
#include "core/session/route/standby_transactions.hpp"
#include "core/session/send/queued_requests.hpp"
#include "core/session/send/send.hpp"
#include "protocol/message.hpp"

namespace pgtorii::core {

using runtime::task;

namespace {

[[gnu::always_inline]] inline void begin_request(session_state& session)
{
    auto& client = session.client;
    auto& work = *session.work;
    client.begin_request();
    work.timer.wait_time = {};
    if (session.transaction.status() == 'I') {
        work.commit.begin_transaction(client.settings->resolve_commits);
        work.reads.begin_transaction();
    }
    if (!session.transaction.is_deferred()) work.deferral_limit.reset();
}

/// Serves one request up to its ReadyForQuery. Returns false if the session is over. This is a
/// coroutine of its own, so that an idle client costs no memory for what a request needs.
///
/// A stage that rarely waits has two functions: a plain one for the usual case, and a coroutine.
task<bool> serve_request(session_state& session, unit request)
{
    auto& client = session.client;
    auto& work = *session.work;
    request_result result;
    auto& route = result.route;
    begin_request(session);
    using admission = client_stream::admission;
    const auto admitted = session.stream.admitted();
    session.stream.admit(admission::none);
    client.wants_cancel = admitted == admission::canceled;
    if (may_be_batch(session, request)) split_batch(session, request);
    std::shared_ptr<const routing::analyzed_text> long_statement;
    if (request.bytes > inline_analysis_bytes_max) [[unlikely]] {
        long_statement = co_await analyze_long_statement(client, request.bytes);
        result.take(co_await fail_if_canceled(session, request));
    }
    if (result.is_pending() && must_hold(session.transaction, session.lease))
        result.take(co_await hold_request(session, request));

    // Analyze and route.
    if (result.is_pending()) {
        const auto analyzed = analyze_request(session, request);
        begin_routing(session);
        route = route_request(session, request, analyzed);
        if (must_wait(session, route)) {
            route = co_await wait_to_route(session, request);
            result.take(co_await refuse_after_routing_wait(session, request));
        } else if (is_session_over(session)) {
            result.take(request_outcome::session_ended);
        }
        if (!work.way.plain_read && result.is_pending() && is_setting_up(session))
            route_setup(session, request, route);
    }

    // Answer locally.
    if (work.way.is_command && result.is_pending()) [[unlikely]] {
        result.was_in_transaction = session.transaction.status() != 'I';
        result.take(co_await answer_leading_command(session, request));
        if (result.is_pending()) co_return true;
    }
    if (result.is_pending()) {
        result.was_in_transaction = session.transaction.status() != 'I';
        client.log_received(client.input.bytes().first(request.bytes));
        const auto* const cache = session.cluster().cache;
        if (route.choice.target == routing::target::local)
            result.take(co_await answer_command(session, request));
        else if (cache && session.causal.is_cluster_wide())
            result.take(co_await answer_after_snapshot(session, request, route));
        else if (cache && cache->shared)
            result.take(co_await answer_with_memcached(session, request, route));
        else if (cache && answer_from_cache(session, request, route))
            result.take(request_outcome::cache_hit);
        else if (cache && awaits_replay(session.caching))
            result.take(co_await wait_to_record(session, request));
    }

    if (result.is_pending() && session.transaction.is_deferred()) {
        if (end_deferred(session, request))
            result.take(request_outcome::answered_locally);
        else
            route_deferred(session, request, route);
    }

    // If the request is still unanswered, check out a server connection.
    server_link* link = nullptr;
    if (result.is_pending() && ends_for_new_primary(session, route.node))
        result.take(request_outcome::session_ended);
    if (result.is_pending()) {
        if (result.was_in_transaction && route.choice.target == routing::target::balanced) {
            avoid_congested_standby(session, route);
            if (route.node != session.lease.main_node()) suspend_short_timeout(session);
        }
        work.way.reason = route.choice.reason;
        const bool defers =
            may_defer_begin(client, session.transaction) && is_deferrable_begin(session, request);
        work.way.needs_no_settings = defers && is_setting_up(session);
        link = check_out_at_once(session, request, route);
        // On a full pool every request queues. Waiting here saves the coroutine frame of
        // check_out().
        bool has_slot = link || session.lease.has_pool_slot_for(route.node) ||
                        (work.process_ids && take_slot_for_signal(session, request));
        if (!has_slot && admitted > admission::has_slot) [[unlikely]] {
            // The request has had its wait before it was read.
            (void)has_taken_pool_slot(client, admitted == admission::queue_full
                                                  ? lease::pool_slot_outcome::refused
                                                  : lease::pool_slot_outcome::missed);
        } else if (!has_slot) {
            has_slot = has_taken_pool_slot(client, co_await take_slot(session, route));
            if (has_slot) link = check_out_after_queue(session, request, route);
        }
        if (has_slot && !link) link = co_await check_out(session, request, route);
        const bool is_deferred =
            defers && link && !client.is_over() && defer_begin(session, *link, request);
        if (std::exchange(work.way.needs_no_settings, false) && link && !is_deferred) [[unlikely]]
            link = co_await check_out(session, request, route);
        if (is_deferred)
            result.take(request_outcome::answered_locally);
        else if (!link || client.is_over() ||
                 (may_conflict(session) && refuse_conflict(session, request, *link)))
            result.take(co_await fail_request(session, request));
    }

    // Send and relay. The stopwatch counts the route, and measures the time on the server.
    bool bypasses_primary = result.was_in_transaction || has_unmovable_state(session);
    if (result.is_pending()) {
        bypasses_primary = bypasses_primary && link->node() != session.lease.main_node();
        work.way.reason = route.choice.reason;  // the checkout may have changed the route
        work.timer.wait_time = client.home.loop.now() - client.state_since;
        result.stopwatch.emplace(client.home.figures, link->node(), route.choice,
                                 client.home.loop.now());
        send_request(session, *link, request);
        relay_state state{link};
        while (state.is_running()) {
            if (auto pending_step = relay(session, state, request))
                co_await pending_step;
            else if (state.is_running())
                take_relay_events(session, state, co_await client.next_events());
        }
        // Use a coroutine only if ending the request must wait for a server.
        if (must_wait_to_close(work, state))
            result.take(co_await wait_and_close_request(session, state));
        else
            result.take(close_request(session, state.link));
    }

    if (session.lease.has_extra_slot()) [[unlikely]]
        release_signal_slot(session);
    if ((bypasses_primary || work.is_timeout_suspended) && !has_queued(work))
        restart_idle_timeout(session);
    if (!session.transaction.is_open()) work.deferral_limit.reset();
    const bool goes_on = finish_request(client, session.transaction, *session.work, result);
    if (long_statement && !work.pipeline && !session.transaction.is_in_request()) [[unlikely]]
        release_long_statement(client, session.record, work);
    co_return goes_on;
}

/// Serves the pipelined requests that were sent before their predecessor was answered, and those
/// that join them meanwhile. They have passed the stages up to `send`. Returns false if the session
/// is over.
task<bool> serve_pipeline(session_state& session)
{
    auto& client = session.client;
    auto& work = *session.work;
    const bool is_on_standby = work.pipeline->node() != work.pipeline->main_node();
    for (std::size_t count = 1; has_queued(work); ++count) {
        relay_state state{session.lease.connection_to(work.pipeline->node())};
        const auto framed = work.pipeline->queued().front().framing();
        const bool wants_cancel = client.wants_cancel;
        begin_request(session);
        client.wants_cancel = wants_cancel;
        client.batch_output();
        request_result result;
        result.was_in_transaction = session.transaction.status() != 'I';
        result.route = {state.link->node(), resume_queued(session, *state.link).choice};
        result.stopwatch.emplace(client.home.figures, result.route.node, result.route.choice,
                                 client.home.loop.now());
        apply_saved_replies(session, *state.link);
        if (state.link->ledger.is_idle() && !work.retry_buffer.is_due() &&
            !state.link->residue.has(residue::lost))
            state.now = relay_state::status::done;
        while (state.is_running()) {
            if (auto pending_step = relay(session, state, framed))
                co_await pending_step;
            else if (state.is_running())
                take_relay_events(session, state, co_await client.next_events());
        }
        if (must_wait_to_close(work, state))
            result.take(co_await wait_and_close_request(session, state));
        else
            result.take(close_request(session, state.link));
        if (!finish_request(client, session.transaction, work, result)) co_return false;
        // With a fast client and a fast server, nothing else would let other sessions run.
        if (count % pipeline::request_count_max == 0) {
            client.events.yield(event_server_in);
            const auto events = co_await client.next_events();
            client.note(events);
            note_idle(client, session.lease, session.idle_time, events);
        }
    }
    work.pipeline.reset();
    if (is_on_standby && (session.transaction.is_open() || has_unmovable_state(session)))
        restart_idle_timeout(session);
    if (!session.transaction.is_open()) work.deferral_limit.reset();
    co_return true;
}

/// Returns true if pgtorii is shutting down, and the client has all its replies and no open
/// transaction.
bool is_finished(inspection_access session)
{
    return session.client().is_finishing && !session.transaction().is_open() &&
           session.client().output.is_empty() && !session.lease().has_partial_reply() &&
           !session.stream().drops_until_sync();
}

// These functions wrap the waits between requests as tasks for begin_work().

task<bool> check_state(state_check_access session)
{
    co_await check_session_state(session);
    session.work().prefetched.clear();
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

/// Releases shared connections unless the session is pinned. Returns false if a state check must
/// come first.
bool try_release(session_state& session)
{
    if (session.stream.admitted() == client_stream::admission::has_slot) return true;
    pin_if_tracker_pinned(session);
    if (is_state_check_due(session)) return false;
    release_idle_connections(session);
    return true;
}

/// Does the work that is due while the client has no complete request. Returns a task to await, or
/// an empty one if the session must wait for events or is over.
task<bool> go_idle(session_state& session, bool& is_over)
{
    auto& client = session.client;
    is_over =
        is_session_over(session) || session.idle_time.has_expired(session.transaction.is_open());
    if (is_over) return {};
    bool keeps_connections = session.effects.ddl_series.is_under_way() &&
                             session.lease.shares_connections() && !session.lease.links.empty() &&
                             !session.transaction.is_open() &&
                             expects_more_ddl(client, *session.work);
    if (session.lease.shares_connections() && !keeps_connections && !try_release(session))
        return check_state(session);
    if (!session.lease.shares_connections() && is_state_check_due(session)) [[unlikely]] {
        keeps_connections = postpones_state_check(client, *session.work);
        if (!keeps_connections) return check_state(session);
    }
    // Read now what a function may have set on a standby, which could be lost while the client is
    // idle.
    if (session.effects.may_have_unknown_state() &&
        has_standby_to_check(session.transaction, session.lease))
        return check_standbys(session);
    if (session.transaction.is_deferred() &&
        has_deferral_expired(client, session.transaction, *session.work))
        return begin_between_requests(session);
    if (session.work->standby.is_idle()) leave_idle_standby(session);
    session.idle_time.begin(session.transaction.is_open());
    client.note_activity(session.transaction.status() == 'I'
                             ? session_activity::idle
                             : session_activity::idle_in_transaction);
    if (session.stream.has_partial_request(client.input.size())) return wait_for_message(session);
    if (session.transaction.status() == 'I' && !keeps_connections && session.work->is_done())
        session.home().rest(session.work);
    return {};
}

}  // namespace

task<bool> begin_work(session_state& session, bool& is_over)
{
    auto& client = session.client;
    if (session.work->pipeline) [[unlikely]]
        return serve_pipeline(session);
    is_over = session.lease.has_server_events() && !handle_idle_events(session);
    if (is_over) return {};
    if (session.effects.has_unconfirmed_names() && !session.transaction.is_open() &&
        !client.is_over()) [[unlikely]]
        return confirm_names(session);
    if (session.record.prepared.has_undescribed() && !session.transaction.is_open() &&
        !client.is_over()) [[unlikely]]
        return describe_sql_statements(session);
    if (session.lease.listener()) [[unlikely]] {
        is_over = !deliver_notifications(client, session.lease);
        if (is_over) return {};
        review_listener_pin(session);
        if (!client.is_over() && is_state_check_due(session)) return check_state(session);
    }
    // Run the session state check at once if its result was prefetched with the check for catalog
    // changes.
    if (session.effects.may_have_unknown_state() && !session.work->prefetched.empty() &&
        !client.is_over() && !session.effects.ddl_series.is_under_way() &&
        is_state_check_due(session)) [[unlikely]]
        return check_state(session);
    if (is_finished(session)) [[unlikely]] {
        client.is_ending = true;
        is_over = is_session_over(session);  // sends the FATAL error
        return {};
    }
    // A client that never pauses must also release its connections if others wait.
    if (session.lease.shares_connections() &&
        (session.lease.has_waiting_clients() || session.cluster().paused) && !try_release(session))
        return check_state(session);
    const auto framed = read_request(session);
    switch (framed.type) {
    case unit::kind::none: return go_idle(session, is_over);
    case unit::kind::terminate:
        client.log_received(client.input.bytes().first(protocol::frame_header::size));
        is_over = true;
        return {};
    case unit::kind::broken: is_over = true; return {};
    case unit::kind::over_budget: return admit(session, framed.bytes);
    default:
        session.idle_time.end();
        client.note_activity(session_activity::serving);
        return serve_request(session, framed);
    }
}

void take_events(session_state& session, std::uint32_t events)
{
    if (session.work)
        session.work->stop_resting();
    else
        session.work = session.home().take_work();
    session.client.note(events);
    note_idle(session.client, session.lease, session.idle_time, events);
}

}  // namespace pgtorii::core
