#include "core/session/finish/finish.hpp"

#include "core/session/analyze/possible_effects.hpp"
#include "core/session/checkout/state_check.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/replies/forwarding.hpp"
#include "core/session/replies/internal_query.hpp"
#include "core/session/replies/replies.hpp"
#include "core/session/send/send.hpp"
#include "core/session/worker/session_census.hpp"
#include "routing/catalog/catalog_rows.hpp"
#include "routing/catalog/queries.hpp"

#include <array>
#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

task<query_result> run_checks(session_state& session, server_connection& server,
                              std::span<const std::string> state_queries)
{
    auto& refuses_limit = session.client.catalog().refuses_set_config;
    // Prepared checks would have to be closed before the next DO, which could list them.
    const bool follows_do = server.residue.uncertainty() == routing::uncertainty::hidden_text &&
                            !session.effects.ddl_series.is_under_way();
    check_options options{.limits_lock_waits = !refuses_limit,
                          .prepares = !follows_do && may_prepare_checks(session.record)};
    for (;;) {
        send_checks(session.worker(), server, state_queries, options);
        auto result = co_await finish_internal(session, server, query_purpose::state_check);
        if (result) {
            if (!options.limits_lock_waits) refuses_limit = true;
            co_return result;
        }
        const auto* const error = session.work().internal.last_error();
        const auto sqlstate = error ? error->sqlstate : std::string{};
        if (options.prepares) forget_prepared_checks(server);
        if ((sqlstate == "22012" || sqlstate == "42501") && options.prepares)
            options.prepares = false;
        else if (sqlstate != "42501" || !std::exchange(options.limits_lock_waits, false))
            co_return result;
    }
}

/// Asks the server whether the catalog or name resolution has changed. The session state check that
/// would follow shares its round trip.
task<std::optional<routing::effect_check>> check_effects(session_state& session,
                                                         server_connection& server)
{
    auto state = due_state_queries(session, server);
    const auto result = co_await run_checks(session, server, state.queries);
    const auto& rows = result.rows;
    std::array<std::string_view, 1> value;
    if (!result || rows.size() < 2 || !routing::read_row(std::as_bytes(std::span{rows[1]}), value))
        co_return std::nullopt;
    if (!state.is_deferred)
        session.work().internal.prefetch(std::string{routing::queries::effect_check},
                                         std::string{value[0]});
    save_state_rows(session.work(), server, std::move(state), std::span{rows}.subspan(2));
    co_return server.catalog_counters.take(value[0], session.now());
}

/// Returns true if the transaction may have changed the catalog, whose entries are then stale.
bool report_changes(const client& client, const std::optional<routing::effect_check>& check)
{
    auto& cluster = client.cluster();
    const auto scope = check ? client.catalog().changes_in(*check) : routing::ddl_scope::cluster;
    if (scope == routing::ddl_scope::none) return false;
    cluster.note_possible_ddl(client.catalog(), scope);
    if (check) client.catalog().keep_counters(check->shared);
    return true;
}

constexpr std::chrono::seconds barrier_timeout{1};
/// The longer wait for synchronous standbys if nothing suggests that the commit was canceled: they
/// may just be slow.
constexpr std::chrono::seconds slow_barrier_timeout{10};

/// A transaction whose confirmation by the standbys also confirms all earlier commits. It must
/// write WAL, or it would not wait for them.
constexpr std::string_view barrier_sql =
    "SET LOCAL client_min_messages = warning; "
    "SELECT pg_catalog.set_config('synchronous_commit', 'on', true) WHERE "
    "pg_catalog.current_setting('synchronous_commit') OPERATOR(pg_catalog.<>) 'remote_apply'; "
    "SELECT pg_catalog.pg_logical_emit_message(true, 'pgtorii', '')";

constexpr std::string_view hides_warning_sql =
    "SELECT pg_catalog.current_setting('client_min_messages') OPERATOR(pg_catalog.=) 'error' AND "
    "pg_catalog.current_setting('synchronous_commit') OPERATOR(pg_catalog.<>) ALL ('{off,local}')";

/// The client's transaction after COMMIT AND CHAIN must stay unused, so chain a new one.
std::string as_transaction(std::string_view sql, const server_connection& server)
{
    return std::string{sql} + (server.status == 'I' ? "" : "; COMMIT AND CHAIN");
}

task<bool> run_barrier(session_state& session, server_connection& server,
                       std::chrono::seconds limit)
{
    auto& client = session.client;
    send_internal_query(session.worker(), server, as_transaction(barrier_sql, server));
    runtime::deadline pause{client.events, event_pause};
    client.worker.loop.arm(pause, limit);
    const auto cancel_if_due = [&] {
        // Closing the connection would leave the server process waiting.
        if (std::exchange(client.wants_cancel, false) || pause.has_passed()) {
            if (server.cancels_under_way == 0) session.checkout.cancel(server);
            client.worker.loop.arm(pause, barrier_timeout);
        }
        return false;
    };
    const auto result =
        co_await collect_result(session, server, interruption::termination, cancel_if_due);
    co_return result && !result.was_wait_canceled;
}

task<bool> is_commit_confirmed(session_state& session, server_connection* server)
{
    const auto signs = session.work().progress.commit_wait;
    if (!server || session.client.is_over()) co_return signs.needs_hidden_warning();
    co_await session.checkout.wait_for_cancels(*server, interruption::termination);
    if (signs.needs_hidden_warning()) {
        const auto sql = as_transaction(hides_warning_sql, *server);
        const auto is_hidden =
            co_await run_internal(session, *server, sql, query_purpose::state_check);
        if (!is_hidden || is_hidden.value() != "t") co_return true;
    }
    const auto limit =
        signs.strongest() == commit_wait::sign::slow ? slow_barrier_timeout : barrier_timeout;
    co_return co_await run_barrier(session, *server, limit);
}

constexpr std::chrono::seconds signal_wait_limit{5};
constexpr std::chrono::milliseconds signal_poll_interval{2};

/// Ends a server process of a terminated session, which no other session can get any more. The
/// session itself can only send a cancel request, which a function may catch.
task<> terminate_process(session_state& session, server_connection& server, std::uint32_t pid,
                         std::chrono::milliseconds timeout)
{
    const auto sql = fmt::format(
        "SELECT pg_catalog.pg_terminate_backend(pid{}) FROM pg_catalog.pg_stat_get_activity({})",
        timeout.count() > 0 ? fmt::format(", {}", timeout.count()) : "", pid);
    (void)co_await run_internal(session, server, sql);
}

task<> wait_for_signal(session_state& session, server_connection* server,
                       session_ids::sent_signal sent, const runtime::deadline& limit)
{
    auto& client = session.client;
    const auto& signal = sent.signal;
    for (;;) {
        co_await client.wait_until([&] { return sent.receipt->is_answered || limit.has_passed(); });
        if (client.is_over() || limit.has_passed() || !sent.receipt->is_answered) break;
        const auto& target = sent.receipt->session;
        if (!target || (!signal.terminates && !target->is_canceling)) break;
        // In a transaction, a failure of the query would abort the client's work.
        if (signal.terminates && server && server->status == 'I' && server->ledger.is_idle()) {
            const auto pid = target->backend_pid(server->node());
            if (pid != 0 && session.checkout.is_on_known_server(*server))
                co_await terminate_process(session, *server, pid, signal.timeout);
            server = nullptr;
        }
        co_await client.sleep(signal_poll_interval, interruption::none);
        sent.receipt = ask_session(session.worker().services, client.identity(), signal.target.key);
    }
}

}  // namespace

task<> check_catalog(session_state& session, server_connection* server)
{
    auto& effects = session.effects;
    session.work().held.end_hold(held_replies::catalog_check);
    std::optional<routing::effect_check> check;
    if (server) check = co_await check_effects(session, *server);
    if (check && effects.confirm_search_path()) note_namespace(session, *check);
    if (check) effects.confirm_temporary(check->has_temporary);
    auto& catalog = session.client.catalog();
    // Only reread the catalog: note_possible_ddl() would look like concurrent DDL to further
    // transactions, and so on without end.
    if (effects.catalog.take_concurrent_ddl())
        catalog.reread(check ? catalog.changes_in(*check) : routing::ddl_scope::database);
    const bool has_changed =
        effects.catalog.take_unknown_change() && report_changes(session.client, check);
    if (auto& tables = session.record.temporary; !check || !check->has_temporary) {
        tables.forget();
    } else if (has_changed || !tables.are_listed()) {
        tables.reset();
        tables.add(check->temporary_names, temporary_tables::kind::unknown);
    }
    if (has_changed) co_await session.writes.announce_ddl();
    session.writes.release_cache();
    send_ready(session);
}

task<> confirm_commit(session_state& session, server_connection* server)
{
    auto& work = session.work();
    auto& client = session.client;
    if (client.has_sent_fatal && client.is_over()) co_return;
    if (server && (server != session.checkout.main_connection() || !server->ledger.is_idle()))
        server = nullptr;
    const char status = server ? server->status : 'I';
    const bool is_confirmed = co_await is_commit_confirmed(session, server);
    // The loss is handled later, like that of an idle connection.
    if (server && (!server->ledger.is_idle() || server->status != status)) {
        server->residue.add(residue::lost);
        server->residue.add(residue::broken);
    }
    if (client.is_over() ||
        (!is_confirmed && (!server || work.progress.commit_wait.has_later_replies()))) {
        // A FATAL error of the server may be among the held replies.
        client.has_sent_fatal = false;
        if (!client.is_gone) end_unconfirmed(client, work);
        co_return;
    }
    work.progress.commit_wait = {};
    if (!is_confirmed) {
        const auto error = unconfirmed_commit_error();
        client.write_log(config::message_level::log, {.message = error.message});
        client.note_error(error.sqlstate);
        work.held.replace(with_error_for_completion(work.held.replies(), error));
    }
    work.held.end_hold(held_replies::barrier);
    flush_held_replies(client, work);
}

task<> wait_for_signals(session_state& session, server_connection* server)
{
    auto& work = session.work();
    work.progress.forget_signals();
    work.held.end_hold(held_replies::signals);
    runtime::deadline limit{session.client.events, event_pause};
    session.worker().loop.arm(limit, signal_wait_limit);
    const auto sent = session.ids().take_sent();
    for (const auto& each : sent) co_await wait_for_signal(session, server, each, limit);
    if (work.held.is_held_for(held_replies::catalog_check))
        co_return;  // check_catalog() sends ReadyForQuery
    send_ready(session);
}

}  // namespace pgtorii::core
