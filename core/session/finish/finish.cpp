#include "core/session/finish/finish.hpp"

#include "core/session/failure/recovery.hpp"
#include "core/session/failure/refusal.hpp"
#include "core/session/local/local.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/parts/statement_statistics.hpp"
#include "core/session/relay/relay.hpp"
#include "core/session/replies/replies.hpp"
#include "core/session/send/send.hpp"

#include <sys/socket.h>

#include <chrono>

namespace pgtorii::core {

using runtime::task;

namespace {

/// Rejects a transaction block with pool_mode = statement. Returns true if the client has received
/// a FATAL error.
bool refuses_transaction(client& client, const transaction& transaction)
{
    if (client.mode != config::pool_mode::statement || transaction.status() == 'I') return false;
    client.send_fatal({.sqlstate = "0A000",
                       .message = "transaction blocks are not allowed in statement pooling mode"});
    return true;
}

/// Aborts the transaction on the primary and ends the request, after the client has received a
/// standby's error. Returns false if the session is over.
task<bool> abort_on_primary(session_state& session)
{
    auto& transaction = session.transaction;
    session.work().held.end_hold(held_replies::abort);
    // Disconnect if the state of the transaction on the primary is unknown.
    if (!co_await ensure_transaction_failed(session) || session.client.is_over()) co_return false;
    const auto* const primary = session.checkout.main_connection();
    if (!primary && !transaction.is_lost()) co_return false;
    if (primary) {
        if (transaction.status() == 'I') transaction.set_node(primary->node());
        session.record.tracker.ready(primary->status);
    }
    if (transaction.status() == 'I') session.work().portals.close_all();
    if (!session.stream.drops_until_sync()) send_ready(session);
    co_return true;
}

/// Ends the current request. Returns false if the session is over.
bool end_current_request(session_state& session)
{
    session.idle_time.end();
    session.transaction.exit_request();
    if (refuses_transaction(session.client, session.transaction) ||
        refuses_statements(session.client, session.record))
        return false;
    if (session.work().retry_buffer.was_rejected_as_write()) remember_refusal(session);
    session.work().retry_buffer.forget();
    return !is_session_over(session) && !session.client.has_sent_fatal;
}

std::uint64_t microseconds_of(clock::duration length)
{
    return static_cast<std::uint64_t>(
        std::chrono::duration_cast<std::chrono::microseconds>(length).count());
}

/// Counts for SHOW STATS and the metrics of databases.
void count_query(const client& client, const transaction& transaction, session_work& work,
                 clock::time_point began, bool was_in_transaction)
{
    auto& figures = *client.figures;
    const auto now = client.worker.loop.now();
    figures.queries.add();
    figures.query_time.add(microseconds_of(now - began));
    if (!was_in_transaction) {
        work.transaction_began = began;
        work.lookup_count = 0;
    }
    if (transaction.status() != 'I') return;
    figures.transactions.add();
    figures.transaction_time.add(microseconds_of(now - work.transaction_began));
}

constexpr auto result_level = config::message_level::debug3;

[[gnu::noinline]] void log_result(const client& client, const request_result& result,
                                  clock::time_point now)
{
    std::string detail = fmt::format("outcome: {}", name_of(result.outcome));
    if (result.stopwatch) {
        detail += fmt::format(", node: {}, route: {}, duration: {} us", result.route.node,
                              routing::name_of(result.route.choice.reason),
                              microseconds_of(now - result.stopwatch->began()));
    }
    if (!client.last_sqlstate().empty())
        detail += fmt::format(", SQLSTATE: {}", client.last_sqlstate());
    client.write_log(result_level, {.message = "request finished", .detail = detail});
}

bool has_unanswered_writes(session_state& session, const server_connection& server)
{
    return session.work().pipeline->has_writes() ||
           (!server.ledger.is_idle() && !session.record.tracker.request_is_read());
}

/// Keeps the server from starting the requests that it has received. A cancel request ends only
/// one, and after an orderly close the server could still send its reply and go on with the next.
runtime::task<> abort_queued(session_state& session, server_connection& server)
{
    auto& client = session.client;
    const bool cancels = client.is_stopped || !has_unanswered_writes(session, server);
    note_unanswered(session, server);
    session.writes.abandon(server);
    server.residue.add(residue::broken);
    constexpr linger reset{.l_onoff = 1, .l_linger = 0};
    (void)::setsockopt(server.transport.fd(), SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
    server.transport.close();
    if (cancels && !session.checkout.is_dead(server)) session.checkout.cancel_now(server);
    co_await session.checkout.wait_for_cancels(server);
    drop_connection(session, server);
}

}  // namespace

task<request_outcome> wait_and_close_request(session_state& session, relay_state relayed)
{
    using enum request_outcome;
    if (relayed.now == relay_state::status::timed_out) co_return session_ended;
    session.client.flush();
    const auto& held = session.work().held;
    auto* const server = relayed.server;
    bool is_lost = relayed.now == relay_state::status::connection_lost;
    if (held.is_held_for(held_replies::signals)) {
        co_await wait_for_signals(session, is_lost ? nullptr : server);
        if (std::exchange(is_lost, false)) server->residue.add(residue::lost);
    }
    if (held.is_held_for(held_replies::catalog_check)) {
        co_await check_catalog(session, is_lost ? nullptr : server);
        // The request has been answered. The loss is handled later, like that of an idle
        // connection.
        if (std::exchange(is_lost, false)) server->residue.add(residue::lost);
    }
    if (held.is_held_for(held_replies::barrier))
        co_await confirm_commit(session, is_lost ? nullptr : server);
    auto outcome = connection_lost;
    if (!is_lost)
        outcome = close_request(session, server);
    else if (!end_current_request(session) || !co_await handle_connection_loss(session, *server))
        outcome = session_ended;
    if (outcome == connection_lost && has_queued(session.work())) fail_queued(session);
    // Only the primary answers in a failed transaction.
    if (outcome == answered && held.is_held_for(held_replies::abort) &&
        has_queued(session.work())) {
        return_queued_to_input(session.client, session.work(), *server);
        drop_connection(session, *server);
    }
    if (outcome != session_ended && held.is_held_for(held_replies::abort) &&
        !co_await abort_on_primary(session))
        outcome = session_ended;
    co_return outcome;
}

request_outcome close_request(session_state& session, server_connection* server)
{
    if (!end_current_request(session)) return request_outcome::session_ended;
    if (!server) return request_outcome::answered;
    if (session.cached_reads.is_recording()) session.cached_reads.store(*server);
    if (!session.checkout.shares_connections() || session.transaction.status() != 'I' ||
        session.pinning.is_pinned())
        server->last_statement = session.work().running_statement();
    else
        server->last_statement.clear();
    return request_outcome::answered;
}

bool finish_request(session_state& session, request_result& result)
{
    using enum request_outcome;
    auto& client = session.client;
    auto& work = session.work();
    const auto& transaction = session.transaction;
    always_assert(!result.is_pending());
    const auto now = client.worker.loop.now();
    if (result.outcome == answered) {
        result.stopwatch->finish(now);
        count_query(client, transaction, work, result.stopwatch->began(),
                    result.was_in_transaction);
    } else if (result.outcome == answered_locally || result.outcome == cache_hit) {
        count_query(client, transaction, work, now, result.was_in_transaction);
    }
    if (transaction.status() == 'I') {
        session.writes.clear_tables();
        work.standby.clear();
        work.altering.finish(true);
        // Close the portals of commands such as SHOW POOL_NODES, even if no server has answered the
        // request.
        if (result.outcome != answered) work.portals.forget(portal::local);
    }
    if (work.timer.has_sole() || !work.timer.is_empty()) [[unlikely]]
        end_timing(client, work.timer,
                   result.outcome == session_ended || !client.last_sqlstate().empty());
    if (client.settings->log_min_messages <= result_level) [[unlikely]]
        log_result(client, result, now);
    return result.outcome != session_ended;
}

runtime::task<> abandon_pipeline(session_state& session)
{
    constexpr std::size_t discarded_bytes_max = 256 * 1024;
    auto& client = session.client;
    auto& work = session.work();
    auto& transaction = session.transaction;
    auto* const server = session.checkout.connection_to(work.pipeline->node());
    if (!server) co_return;
    if (!transaction.is_in_request()) transaction.enter_request(work.pipeline->main_node());
    const auto has_ended = [&] {
        while (has_queued(work) && has_unanswered_writes(session, *server) && !client.is_ending &&
               !server->is_broken() && work.drained_bytes <= discarded_bytes_max &&
               pump_internal(session, *server)) {
            if (!server->ledger.is_idle()) return false;
            transaction.exit_request();
            work.timer.discard();
            (void)resume_queued(session, *server);
            work.retry_buffer.forget();
            apply_saved_replies(session, *server);
        }
        return true;
    };
    co_await client.wait_until(has_ended, {.ends_at = interruption::termination});
    if (has_queued(work)) co_await abort_queued(session, *server);
    transaction.exit_request();
}

}  // namespace pgtorii::core
