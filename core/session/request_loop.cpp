#include "core/session/request_loop.hpp"

#include "core/session/analyze/pin_rules.hpp"
#include "core/session/cache/invalidation.hpp"
#include "core/session/checkout/checkout.hpp"
#include "core/session/checkout/release.hpp"
#include "core/session/checkout/state_check.hpp"
#include "core/session/checkout/state_replay.hpp"
#include "core/session/checkout/statement_preparation.hpp"
#include "core/session/failure/connection_loss.hpp"
#include "core/session/failure/failed_request.hpp"
#include "core/session/finish/catalog_checks.hpp"
#include "core/session/idle_events.hpp"
#include "core/session/local/cached_reads.hpp"
#include "core/session/local/local_answers.hpp"
#include "core/session/local/memcached_reads.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/relay/lost_transaction.hpp"
#include "core/session/relay/retry_on_primary.hpp"
#include "core/session/relay/routing_waits.hpp"
#include "core/session/relay/segment_service.hpp"
#include "core/session/relay/segments.hpp"
#include "core/session/relay/streaming.hpp"
#include "core/session/replies/replies.hpp"
#include "core/session/route/router.hpp"
#include "core/session/send/send.hpp"
#include "core/session/session_report.hpp"
#include "protocol/message.hpp"

#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

const protocol::pg_error shutting_down{
    .sqlstate = "57P01", .message = "terminating connection due to administrator command"};

/// 57P01 tells a client that it may repeat its transaction, which would be wrong here.
const protocol::pg_error shutting_down_in_doubt{
    .sqlstate = "08007",
    .message = "terminating connection due to administrator command",
    .detail = "The statement may have been committed, or may still commit."};

/// For the statistics, whoever has answered the unit.
void count_query(session_state& session, clock::time_point began, bool was_in_transaction)
{
    auto& figures = *session.client.figures;
    const auto micros = [now = session.home().loop.now()](clock::time_point since) {
        return static_cast<std::uint64_t>(
            std::chrono::duration_cast<std::chrono::microseconds>(now - since).count());
    };
    figures.queries.add();
    figures.query_time.add(micros(began));
    if (!was_in_transaction) session.work->transaction_began = began;
    if (session.status() != 'I') return;
    figures.transactions.add();
    figures.transaction_time.add(micros(session.work->transaction_began));
}

/// The unit has been answered without a server. Returns `goes_on`.
bool count_own_answer(session_state& session, bool goes_on)
{
    if (goes_on) count_query(session, session.home().loop.now(), session.status() != 'I');
    return goes_on;
}

/// A unit has been answered to its end. `link`: of the server that did; null: we did.
void note_answered(session_state& session, server_link* link, unit_watch& watch,
                   bool was_in_transaction)
{
    if (link && session.recorded) keep_recorded(session, *link);
    watch.finish(session.home().loop.now());
    count_query(session, watch.began(), was_in_transaction);
    if (!link) return;
    if (!session.lease.shares_links() || session.status() != 'I' || session.pinning.is_pinned())
        link->last_statement = running_statement(session);
    else
        link->last_statement.clear();
}

/// In the middle of a unit all that has come was sent on, and what comes next is the client's.
/// COPY data is not waited for with a limit, as Pgpool-II does not.
bool is_unit_waiting(const session_state& session, const server_link& link)
{
    return session.work->now.is_open_ended() && session.stream.passing_bytes() == 0 &&
           !link.ledger.is_copying_in() && link.output.is_empty();
}

/// The link for a unit, with all that has to be known before. Null: it can't be served, and the
/// client has been told (or is gone).
task<server_link*> make_ready(session_state& session, const unit& what, unit_route& route)
{
    auto& client = session.client;
    for (;;) {
        auto* const link = co_await check_out_link(session, route);
        if (!link || client.is_over()) co_return nullptr;
        // A cancel request that came meanwhile has nothing on the server to cancel, and would
        // overtake what is sent now.
        if (client.wants_cancel && session.status() == 'I') {
            client.send_refusal({});
            co_return nullptr;
        }
        if (!must_check_result_type(session, what, *link)) co_return link;
        if (!co_await replay_and_describe(session, *link) || client.is_over()) co_return nullptr;
        if (!has_moved(session, route, *link)) co_return link;
        route.node = -1;
    }
}

/// Temporary tables, LISTEN and the like stay on their server. When another one has become the
/// primary, going on without them would give wrong answers: the session ends. False: it has.
bool has_state_at(session_state& session, int node)
{
    const bool is_lost = session.pinning.has_state() && node >= 0 &&
                         node == session.lease.main_node() && node != session.pinning.state_node();
    if (!is_lost) return true;
    session.client.send_fatal(
        {.sqlstate = "57P01",
         .message = "terminating connection because another server has become the primary",
         .detail = fmt::format(
             "Session state (temporary tables, LISTEN, prepared statements, advisory locks) was on "
             "server {}.",
             session.pinning.state_node())});
    return false;
}

/// pool_mode = statement has no transactions of several statements. True: the client has been told.
bool refuses_transaction(session_state& session)
{
    if (session.client.mode != config::pool_mode::statement || session.status() == 'I')
        return false;
    session.client.send_fatal(
        {.sqlstate = "0A000",
         .message = "transaction blocks are not allowed in statement pooling mode"});
    return true;
}

/// Servers don't bound what a client prepares; here one client's statements could take the memory
/// of all. True: the client has been told.
bool refuses_statements(session_state& session)
{
    const auto limit =
        static_cast<std::size_t>(session.client.settings->prepared_statement_size_max);
    constexpr std::size_t fair_part = 100;  // who has less is not the one
    if (prepared_statements::total_size() <= limit ||
        session.record.prepared.size() <= limit / fair_part)
        return false;
    session.client.send_fatal(
        {.sqlstate = "53200",
         .message = "out of memory",
         .detail = fmt::format("The prepared statements of all clients take more than "
                               "prepared_statement_size_max, and this one's {} kB of it.",
                               session.record.prepared.size() / 1024)});
    return true;
}

/// The next unit, as far as it is there; reads from the client when that is needed. `none`: wait
/// for more.
unit next_unit(session_state& session)
{
    auto& client = session.client;
    // A reply that the client has not taken yet comes before more work, so that what waits is
    // bounded.
    if (!client.output.is_empty() || session.lease.is_message_under_way()) return {};
    for (;;) {
        const auto present = client.input.bytes();
        const auto next =
            session.stream.next(present, *client.settings, session.transaction.is_in_unit());
        using enum client_stream::step::kind;
        switch (next.what) {
        case serve: return next.found;
        case wait:
            if (!client.read_more(next.bytes)) return {};
            break;
        case drop: client.input.consume(next.bytes); break;
        case answer:
            client.input.consume(next.bytes);
            session.home().replies.ready_for_query(session.status());
            client.send_replies();
            if (!client.output.is_empty()) return {};
            break;
        case refuse:
            client.refuse_message(*protocol::peek_header(present));
            return {.type = unit::kind::broken};
        }
    }
}

/// Whether the session is over. A client that we leave is told so, unless a message to it is under
/// way.
bool is_over(session_state& session)
{
    auto& client = session.client;
    if (client.is_ending && !session.lease.is_message_under_way()) {
        const bool is_in_doubt = session.record.tracker.unit_may_commit();
        client.send_fatal(is_in_doubt ? shutting_down_in_doubt : shutting_down);
    }
    return client.is_over();
}

/// The process stops, and the client has all its answers and no transaction.
bool is_finished(const session_state& session)
{
    return session.client.is_finishing && !session.is_open() && session.client.output.is_empty() &&
           !session.lease.is_message_under_way() && !session.stream.drops_until_sync();
}

/// The client has cancelled a unit that waited. True: it has been told.
bool is_cancelled(session_state& session, const unit& what)
{
    if (!session.client.wants_cancel) return false;
    session.client.log_received(session.client.input.bytes().first(what.bytes));
    session.client.send_refusal({});
    skip_request(session, what);
    return true;
}

/// Answers a unit that asks nothing of a server. False: the session is over.
task<bool> answer_here(session_state& session, const unit& what)
{
    if (shows_unsettled_nodes(session, what)) co_await wait_for_node_status(session);
    if (needs_census(session, what)) {
        co_await answer_after_census(session, what);
        co_return !is_over(session);
    }
    answer_locally(session, what);
    co_return true;
}

/// A reader's part of the transaction has failed, and the client has its error: now the primary's
/// part fails, and the unit ends. False: the session is over.
task<bool> end_failed_unit(session_state& session)
{
    auto& transaction = session.transaction;
    session.work->now.begin_abort();
    // When it can't be told how the primary's part stands: when in doubt, close.
    if (!co_await fail_for_certain(session) || session.client.is_over()) co_return false;
    const auto* const primary = session.lease.main_link();
    if (!primary && !transaction.is_gone()) co_return false;
    if (primary) {
        if (session.status() == 'I') transaction.is_at(primary->node());
        session.record.tracker.ready(primary->status);
    }
    if (session.status() == 'I') session.work->portals.close_all();
    if (!session.stream.drops_until_sync()) {
        session.home().replies.ready_for_query(session.status());
        session.client.send_replies();
    }
    co_return true;
}

/// Before a wait for more of a unit, or for its answer.
void note_waiting(session_state& session, server_link& link)
{
    // A segment that ends without a Flush, since its client has paused: the server keeps the end of
    // a long row, and the next segment waits for that.
    if (session.work->now.is_segmented() && link.skip_bytes > 0) ask_for_replies(session, link);
    if (!is_unit_waiting(session, link)) return;
    if (link.ledger.is_settled()) {
        session.idle_time.begin(session.is_open());
    } else if (session.idle_time.is_limited(session.is_open())) {
        ask_for_replies(session, link);  // else a statement that is done looks like one at work
    }
}

/// PAUSE holds the unit back, or the transaction that it belongs to is gone. False: it has been
/// answered, or the session is over.
task<bool> clear_way(session_state& session, unit& what)
{
    if (session.status() == 'I' && session.lease.is_held_back()) {
        co_await session.lease.wait_for_resume();
        if (session.client.is_over() || is_cancelled(session, what)) co_return false;
    }
    co_return !session.transaction.is_gone() || co_await replace_lost_transaction(session, what);
}

/// The query cache is shared with others: its result, or word to them that the unit may write.
/// True: it has been answered, or the session is over.
task<bool> answer_with_others(session_state& session, const unit& what, const unit_route& route)
{
    if (co_await answer_from_memcached(session, what, route)) co_return true;
    co_await announce_writes(session, what, route.choice.target == routing::target::primary);
    co_return session.client.is_over();
}

/// The link is as this session's last unit has left it: a plain read may go there at once.
bool is_as_left(const session_state& session, const server_link& link)
{
    const auto& record = session.record;
    const bool is_free = session.status() == 'I' && link.status == 'I' && link.ledger.is_idle() &&
                         link.cancels_under_way == 0 && !link.may_be_struck;
    const bool is_brought = link.settings_version == record.settings.version() &&
                            link.custom_names == record.custom_names;
    return is_free && is_brought &&
           (link.node() == session.lease.main_node() ||
            link.isolation == link_isolation::read_committed);
}

/// The way of a unit, without a wait.
unit_route begin_way(session_state& session, unit& what)
{
    auto& way = session.work->way;
    way.has_waited = way.has_drawn = way.has_audited = way.has_looked_at_shared = false;
    session.causal.take_ticket();
    return route_request(session, what);
}

/// The link that may serve the unit at once: the way of almost every query has nothing to wait for.
/// Null: there is none.
server_link* link_at_once(session_state& session, const unit& what, const unit_route& route)
{
    auto& lease = session.lease;
    if (!lease.has_turn() && lease.shares_links()) (void)lease.take_idle(route.node);
    auto* link = route.node >= 0 ? lease.link_to(route.node) : nullptr;
    if (!link) return nullptr;
    const bool is_plain =
        session.work->way.plain_read && what.type == unit::kind::query && !session.cluster().cache;
    if (!is_plain || !is_as_left(session, *link)) {
        link = ready_link(session, route.node);
        if (!link || must_check_result_type(session, what, *link)) return nullptr;
    }
    return has_moved(session, route, *link) ? nullptr : link;
}

/// The same once the session has waited for its turn. Most who wait, wait for no more than that,
/// and with the turn comes a link that is ready. Null: there is more to wait for, or to tell.
server_link* link_with_turn(session_state& session, const unit& what, const unit_route& route)
{
    session.work->way.plain_read = nullptr;  // a view may have changed while it waited
    const bool goes_on = !session.client.is_over() && !session.client.wants_cancel;
    return goes_on ? link_at_once(session, what, route) : nullptr;
}

/// The client has been told why its unit isn't served. False: the session is over.
bool leave_unserved(session_state& session, const unit& what)
{
    if (is_over(session)) return false;
    if (session.status() == 'I') end_writes(session);  // that were announced
    skip_request(session, what);
    return !is_over(session);
}

/// Moves what can be moved of a unit. False: the link is lost.
bool pump_unit(session_state& session, server_link& link)
{
    const auto& now = session.work->now;
    // What the server says may open the unit again: it takes COPY data, or skips what is to come.
    if (!now.is_open_ended() && !pump_replies(session, link)) return false;
    return !now.is_open_ended() || pump(session, link);
}

/// The unit has been answered, as far as it was served. False: the session is over.
bool end_unit(session_state& session)
{
    session.idle_time.end();
    session.transaction.end_unit();
    if (refuses_transaction(session) || refuses_statements(session)) return false;
    if (session.work->repair.has_shown_write()) remember_refusal(session);
    session.work->repair.forget();
    return !is_over(session) && !session.client.has_said_goodbye;
}

/// Serves one unit to its ReadyForQuery. False: the session is over. A coroutine of its own, so
/// that a client who waits costs no memory for what a unit needs.
task<bool> serve_unit(session_state& session, unit what)
{
    auto& work = *session.work;
    auto& client = session.client;
    // A request that came too late for the last unit is not for this one.
    client.wants_cancel = false;
    client.take_settings();  // a reload takes effect between statements
    const bool is_held_back = session.status() == 'I' && session.lease.is_held_back();
    if ((is_held_back || session.transaction.is_gone()) && !co_await clear_way(session, what))
        co_return !is_over(session);

    auto route = begin_way(session, what);
    if (must_wait(session, route)) {
        route = co_await wait_to_route(session, what);
        if (!client.is_over() && is_cancelled(session, what)) co_return true;
    }
    if (is_over(session)) co_return false;
    client.log_received(client.input.bytes().first(what.bytes));
    if (route.choice.target == routing::target::local)
        co_return count_own_answer(session, co_await answer_here(session, what));
    auto* const cache = session.cluster().cache;
    if (cache && !cache->shared && answer_from_cache(session, what, route))
        co_return count_own_answer(session, true);
    if (cache && cache->shared && co_await answer_with_others(session, what, route))
        co_return count_own_answer(session, !is_over(session));
    if (!has_state_at(session, route.node)) co_return false;

    work.way.reason = route.choice.reason;
    auto* link = link_at_once(session, what, route);
    if (!link && !session.lease.has_turn()) {
        if (!has_taken_slot(session, co_await session.lease.take_turn(true)))
            co_return leave_unserved(session, what);
        link = link_with_turn(session, what, route);
    }
    if (!link) link = co_await make_ready(session, what, route);
    if (!link || client.is_over()) co_return leave_unserved(session, what);

    const bool was_in_transaction = session.status() != 'I';
    unit_watch watch{session.home().figures, link->node(), route.choice, session.home().loop.now()};
    send_request(session, *link, what);
    bool is_lost = false;
    while (link) {
        is_lost = !pump_unit(session, *link);
        const bool is_answered = link->ledger.is_idle() && !work.now.is_open_ended();
        if (is_lost || client.is_over() || is_answered) {
            if (is_lost && co_await may_retry_after_loss(session, *link)) is_lost = false;
            if (!work.repair.is_due() || client.is_over()) break;
            link = co_await retry_on_primary(session, what);
            continue;
        }
        if (work.now.is_segmented() && may_take_segment(session, *link)) {
            const auto segment = co_await serve_segment(session, *link);
            if (segment.link != link || segment.was_there) {
                link = segment.link;
                continue;
            }
            if (client.is_over()) break;
        }
        note_waiting(session, *link);
        if (!client.wants_cancel) {
            if (work.now.is_segmented() && session.stream.has_begun_unit(client.input.size()) &&
                may_take_segment(session, *link)) {
                co_await wait_for_rest(session);
            } else {
                const auto events = co_await client.wait();
                client.note(events);
                note_idle(session, events);
            }
            if (session.idle_time.is_too_long(session.is_open())) co_return false;
        }
        if (std::exchange(client.wants_cancel, false)) session.lease.cancel(*link);
    }

    if (work.now.awaits_catalog_check()) {
        co_await check_catalog(session, is_lost ? nullptr : link);
        // The unit has been answered. The link's end is found as that of an idle one.
        if (std::exchange(is_lost, false)) link->is_lost = true;
    }
    if (!end_unit(session)) co_return false;
    if (is_lost && !co_await lose_link(session, *link)) co_return false;
    if (!is_lost) note_answered(session, link, watch, was_in_transaction);
    co_return !work.now.awaits_abort() || co_await end_failed_unit(session);
}

/// The client's next message, and the end of a link, may come meanwhile.
task<bool> audit(session_state& session)
{
    co_await check_session_state(session);
    co_return true;
}

task<bool> audit_reader(session_state& session)
{
    co_await check_standby_state(session);
    co_return !is_over(session);
}

task<bool> wait_for_message(session_state& session)
{
    co_await wait_for_rest(session);
    co_return true;
}

}  // namespace

task<bool> begin_work(session_state& session, bool& is_over)
{
    auto& client = session.client;
    is_over = session.lease.has_news() && !handle_idle_events(session);
    if (is_over) return {};
    if (is_finished(session)) [[unlikely]] {
        client.is_ending = true;
        is_over = core::is_over(session);
        return {};
    }
    // A client that never pauses lets others have their turn, too.
    if (session.lease.shares_links() &&
        (session.cluster().links.has_waiters() || session.cluster().paused)) {
        note_hidden_pin(session);
        if (is_state_check_due(session)) return audit(session);
        release_links(session);
    }
    const auto what = next_unit(session);
    switch (what.type) {
    case unit::kind::none: break;
    case unit::kind::terminate:
        client.log_received(client.input.bytes().first(protocol::frame_header::size));
        is_over = true;
        return {};
    case unit::kind::broken: is_over = true; return {};
    default:
        session.idle_time.end();
        client.note_activity(session_activity::serving);
        return serve_unit(session, what);
    }
    is_over = core::is_over(session) || session.idle_time.is_too_long(session.is_open());
    if (is_over) return {};
    if (session.lease.shares_links()) {
        note_hidden_pin(session);
        if (is_state_check_due(session)) return audit(session);
        release_links(session);
    }
    // At once: while the client is idle, the standby may be lost with what code has set there.
    if (session.doubts.of_links && has_standby_to_check(session)) return audit_reader(session);
    session.idle_time.begin(session.is_open());
    client.note_activity(session.status() == 'I' ? session_activity::idle
                                                 : session_activity::idle_in_transaction);
    if (session.stream.has_begun_unit(client.input.size())) return wait_for_message(session);
    if (session.status() == 'I' && session.work->is_done()) session.home().rest(session.work);
    return {};
}

void take_events(session_state& session, std::uint32_t events)
{
    if (session.work)
        session.work->stop_resting();
    else
        session.work = session.home().take_work();
    session.client.note(events);
    note_idle(session, events);
}

}  // namespace pgtorii::core
