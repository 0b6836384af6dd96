#include "core/session/current_request.hpp"

#include "core/session/analyze/analyze.hpp"
#include "core/session/checkout/check_out.hpp"
#include "core/session/checkout/common_pool.hpp"
#include "core/session/checkout/deferred_begin.hpp"
#include "core/session/failure/recovery.hpp"
#include "core/session/failure/refusal.hpp"
#include "core/session/finish/finish.hpp"
#include "core/session/local/local.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/read/read.hpp"
#include "core/session/replies/replies.hpp"
#include "core/session/route/route.hpp"
#include "core/session/route/standby_transactions.hpp"
#include "core/session/send/send.hpp"

#include <utility>

namespace pgtorii::core {

using runtime::task;

current_request::current_request(session_state& session, const request_framing& framing)
    : session_(session),
      framing_(framing),
      admitted_(session.stream.admitted())
{
    session.client.wants_cancel = admitted_ == client_stream::admission::canceled;
    session.stream.admit(client_stream::admission::none);
    begin();
    if (may_be_batch(session, framing_)) split_batch(session, framing_);
}

void current_request::begin()
{
    auto& client = session_.client;
    auto& work = session_.work();
    const bool wants_cancel = client.wants_cancel;
    client.begin_request();
    client.wants_cancel = wants_cancel;
    work.timer.wait_time = {};
    if (session_.transaction.status() == 'I') {
        work.commit.begin_transaction(client.settings->resolve_commits);
        work.reads.begin_transaction();
    }
    if (!session_.transaction.is_deferred()) work.postponed.reset();
}

task<> current_request::take_outcome(task<request_outcome> stage)
{
    result_.take(co_await stage);
}

task<> current_request::route()
{
    if (framing_.bytes > inline_analysis_bytes_max ||
        must_hold(session_.transaction, session_.checkout)) [[unlikely]]
        return hold_and_route();
    return route_now();
}

task<> current_request::hold_and_route()
{
    if (framing_.bytes > inline_analysis_bytes_max) {
        long_statement_ = co_await analyze_long_statement(session_.client, framing_.bytes);
        result_.take(co_await fail_if_canceled(session_, framing_));
    }
    if (is_pending() && must_hold(session_.transaction, session_.checkout))
        result_.take(co_await hold_request(session_, framing_));
    if (!is_pending()) co_return;
    if (auto wait = route_now()) co_await wait;
}

task<> current_request::route_now()
{
    const auto analyzed = analyze_request(session_, framing_);
    begin_routing(session_);
    result_.route = route_request(session_, framing_, analyzed);
    if (must_wait(session_, result_.route)) return wait_and_route();
    if (is_session_over(session_)) result_.take(request_outcome::session_ended);
    adjust_for_setup();
    return {};
}

task<> current_request::wait_and_route()
{
    result_.route = co_await wait_to_route(session_, framing_);
    result_.take(co_await refuse_after_routing_wait(session_, framing_));
    adjust_for_setup();
}

void current_request::adjust_for_setup()
{
    if (!session_.work().request.plain_read && is_pending() && is_setting_up(session_))
        route_setup(session_, framing_, result_.route);
}

task<> current_request::answer_locally()
{
    if (!is_pending()) return {};
    result_.was_in_transaction = session_.transaction.status() != 'I';
    if (session_.work().request.is_command) [[unlikely]]
        return answer_commands();
    session_.client.log_input(framing_.bytes);
    const auto& route = result_.route;
    if (route.choice.target == routing::target::local)
        return take_outcome(answer_command(session_, framing_));
    return session_.cluster().cache ? session_.cached_reads.answer(framing_, result_) : task<>{};
}

task<> current_request::answer_commands()
{
    result_.take(co_await answer_leading_command(session_, framing_));
    has_rest_ = result_.is_pending();
}

task<> current_request::check_out()
{
    if (session_.client.uses_common_pool && is_pending() && !suits_common_pool(session_, framing_))
        [[unlikely]]
        return check_out_in_own_pool();
    auto& route = result_.route;
    if (is_pending() && session_.transaction.is_deferred()) {
        if (end_deferred(session_, framing_))
            result_.take(request_outcome::answered_locally);
        else
            route_deferred(session_, framing_, route);
    }
    if (is_pending() && ends_for_new_primary(session_, route.node))
        result_.take(request_outcome::session_ended);
    if (!is_pending()) return {};
    if (result_.was_in_transaction && route.choice.target == routing::target::balanced) {
        avoid_congested_standby(session_, route);
        if (route.node != session_.checkout.main_node()) suspend_short_timeout(session_);
    }
    auto& request = session_.work().request;
    request.reason = route.choice.reason;
    defers_begin_ = may_defer_begin(session_.client, session_.transaction) &&
                    is_deferrable_begin(session_, framing_);
    request.needs_no_settings = defers_begin_ && is_setting_up(session_);
    relay_.server = check_out_at_once(session_, framing_, route);
    return relay_.server ? use_connection() : wait_for_connection();
}

task<> current_request::check_out_in_own_pool()
{
    if (!co_await move_to_own_pool(session_)) result_.take(request_outcome::session_ended);
    if (auto wait = check_out()) co_await wait;
}

task<> current_request::wait_for_connection()
{
    using admission = client_stream::admission;
    auto& route = result_.route;
    bool has_slot = session_.checkout.has_pool_slot_for(route.node) ||
                    (session_.used_ids() && take_slot_for_signal(session_, framing_));
    if (!has_slot && admitted_ > admission::has_slot) {
        // The request has had its wait before it was read.
        using enum checkout::pool_slot_outcome;
        (void)has_taken_pool_slot(session_.client,
                                  admitted_ == admission::queue_full ? refused : missed);
    } else if (!has_slot) {
        has_slot = has_taken_pool_slot(session_.client, co_await take_slot(session_, route));
        if (has_slot) relay_.server = check_out_after_queue(session_, framing_, route);
    }
    if (has_slot && !relay_.server)
        relay_.server = co_await core::check_out(session_, framing_, route);
    if (auto wait = use_connection()) co_await wait;
}

/// Defers a BEGIN, or fails the request if it cannot be sent.
task<> current_request::use_connection()
{
    auto* const server = relay_.server;
    const bool may_lack_settings = std::exchange(session_.work().request.needs_no_settings, false);
    if (std::exchange(defers_begin_, false) && server && !session_.client.is_over() &&
        defer_begin(session_, *server, framing_)) {
        result_.take(request_outcome::answered_locally);
        return {};
    }
    if (may_lack_settings && server) [[unlikely]]
        return check_out_with_settings();
    if (!server || session_.client.is_over() ||
        (may_conflict(session_) && refuse_conflict(session_, framing_, *server)))
        return take_outcome(fail_request(session_, framing_));
    return {};
}

task<> current_request::check_out_with_settings()
{
    relay_.server = co_await core::check_out(session_, framing_, result_.route);
    if (auto wait = use_connection()) co_await wait;
}

void current_request::send()
{
    bypasses_primary_ = result_.was_in_transaction || has_unmovable_state(session_);
    if (!is_pending()) return;
    auto& work = session_.work();
    bypasses_primary_ = bypasses_primary_ && relay_.server->node() != session_.checkout.main_node();
    work.request.reason = result_.route.choice.reason;  // the checkout may have changed the route
    work.timer.wait_time = session_.now() - session_.client.state_since;
    start_relay();
    send_request(session_, *relay_.server, framing_);
}

/// The stopwatch counts the route, and measures the time on the server.
void current_request::start_relay()
{
    const int node =
        session_.client.is_defined() ? worker_stats::defined_node : relay_.server->node();
    result_.stopwatch.emplace(session_.worker().figures, node, result_.route.choice,
                              session_.now());
    relay_.now = relay_state::status::running;
}

task<> current_request::close()
{
    if (!is_pending()) return {};
    if (must_wait_to_close(session_.work(), relay_))
        return take_outcome(wait_and_close_request(session_, relay_));
    result_.take(close_request(session_, relay_.server));
    return {};
}

bool current_request::finish()
{
    if (has_rest_) return true;
    auto& work = session_.work();
    if (session_.checkout.has_extra_slot()) [[unlikely]]
        release_signal_slot(session_);
    if ((bypasses_primary_ || work.is_timeout_suspended) && !has_queued(work))
        restart_idle_timeout(session_);
    if (!session_.transaction.is_open()) work.postponed.reset();
    const bool goes_on = finish_request(session_, result_);
    if (long_statement_ && !work.pipeline && !session_.transaction.is_in_request()) [[unlikely]]
        release_long_statement(session_);
    long_statement_.reset();
    return goes_on;
}

bool current_request::take_queued()
{
    auto& work = session_.work();
    if (!has_queued(work)) [[likely]] {
        work.pipeline.reset();
        return false;
    }
    ++queued_count_;
    auto& server = *session_.checkout.connection_to(work.pipeline->node());
    relay_.server = &server;
    framing_ = work.pipeline->queued().front().framing();
    begin();
    session_.client.batch_output();
    result_.stopwatch.reset();
    result_.outcome = request_outcome::pending;
    result_.was_in_transaction = session_.transaction.status() != 'I';
    bypasses_primary_ = server.node() != work.pipeline->main_node() &&
                        (result_.was_in_transaction || has_unmovable_state(session_));
    result_.route = {server.node(), resume_queued(session_, server).choice};
    start_relay();
    apply_saved_replies(session_, server);
    if (server.ledger.is_idle() && !work.retry_buffer.is_due() &&
        !server.residue.has(residue::lost))
        relay_.now = relay_state::status::done;
    return true;
}

task<> current_request::yield_if_due()
{
    const bool is_due = queued_count_ > 0 && queued_count_ % pipeline::request_count_max == 0;
    return is_due ? yield() : task<>{};
}

task<> current_request::yield()
{
    auto& client = session_.client;
    client.events.yield(event_server_in);
    const auto events = co_await client.next_events();
    client.note(events);
    note_idle(session_, events);
}

}  // namespace pgtorii::core
