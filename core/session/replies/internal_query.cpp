#include "core/session/replies/internal_query.hpp"

#include "core/base/sql_text.hpp"
#include "core/session/analyze/possible_effects.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/replies/replies.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

/// Cached catalog facts showed that the transaction only read. After DDL that bypassed pgtorii they
/// may have been outdated, and a function or view may have written. Returns true if they were
/// current.
task<bool> confirm_facts(session_state& session)
{
    auto& client = session.client;
    const auto& catalog = client.catalog();
    if (!session.transaction.has_read_elsewhere() ||
        catalog.last_check() == clock::time_point::min())
        co_return true;
    constexpr std::chrono::seconds limit{10};
    const auto began = clock::now();
    while (catalog.last_check() < began) {
        if (client.is_over() || client.wants_cancel || clock::now() > began + limit)
            co_return false;
        const std::chrono::milliseconds pause{request_catalog_check(session) ? 1000 : 100};
        (void)co_await client.wait_for_event(event_catalog, pause);
    }
    co_return catalog.is_unchanged_since(session.work().transaction_began);
}

task<query_result> await_replies(session_state& session, server_connection& server,
                                 query_purpose purpose, bool passes_cancel)
{
    auto& client = session.client;
    const auto began = client.worker.loop.now();
    runtime::deadline grace{client.events, event_pause};
    const auto is_late = [&] {
        if (client.wants_cancel && std::exchange(passes_cancel, false))
            session.checkout.cancel(server);
        if (!client.is_served) return client.is_timed_out();
        // If the client has disconnected, give the query another second, so that the server
        // connection stays reusable.
        if (client.is_gone && !grace.is_armed() && !grace.has_passed())
            client.worker.loop.arm(grace, std::chrono::seconds{1});
        return grace.has_passed();
    };
    auto result = co_await collect_result(session, server, interruption::termination, is_late);
    session.cluster().counters.count_internal(purpose, client.worker.loop.now() - began);
    co_return result;
}

}  // namespace

task<query_result> collect_result(session_state& session, server_connection& server,
                                  interruption ends_at, std::function<bool()> must_stop)
{
    auto& replies = session.work().internal;
    replies.begin_result();
    bool is_complete = false;
    const auto has_ended = [&] {
        if (!pump_internal(session, server)) return true;
        is_complete = server.ledger.is_idle();
        return is_complete || (must_stop && must_stop());
    };
    co_await session.client.wait_until(has_ended, {.ends_at = ends_at});
    auto result = replies.take_result();
    if (!is_complete) server.residue.add(residue::broken);
    result.has_succeeded &= is_complete;
    co_return result;
}

task<query_result> finish_internal(session_state& session, server_connection& server,
                                   query_purpose purpose)
{
    return await_replies(session, server, purpose, false);
}

task<query_result> finish_cancelable(session_state& session, server_connection& server)
{
    auto result = co_await await_replies(session, server, query_purpose::session_setup, true);
    co_await session.checkout.wait_for_cancels(server, interruption::termination);
    co_return result;
}

task<query_result> run_internal(session_state& session, server_connection& server,
                                std::string_view sql, query_purpose purpose)
{
    send_internal_query(session.worker(), server, sql);
    return finish_internal(session, server, purpose);
}

task<std::optional<std::string>> run_state_query(session_state& session, server_connection& server,
                                                 std::string_view sql)
{
    if (&server == session.checkout.main_connection()) {
        if (auto known = session.work().internal.take_prefetched(sql)) co_return known;
    }
    const auto result = co_await run_internal(session, server, sql, query_purpose::state_check);
    co_return result ? std::optional{result.value()} : std::nullopt;
}

std::string application_name_sql(const client& client)
{
    return "SET application_name TO " + quote_literal(client.application_name());
}

void send_application_name(session_state& session, server_connection& server)
{
    if (lacks_application_name(session.client, server))
        send_internal_query(session.worker(), server, application_name_sql(session.client));
}

bool may_begin_on(const cluster_context& cluster, const server_connection& server)
{
    return server.node() == cluster.view->primary || server.node() == cluster.view->leaving;
}

task<bool> replay_transaction(session_state& session, server_connection& server)
{
    auto& record = session.record;
    const bool is_standby = !session.is_main(server);
    if (!is_standby && session.transaction.is_deferred()) {
        session.transaction.end_deferral();
        if (!server.ledger.is_idle() && !co_await finish_internal(session, server)) co_return false;
        if (server.status == 'I' && !may_begin_on(session.cluster(), server)) co_return false;
        session.cluster().counters.count(server.node(), routing::statement_class::other);
    }
    const bool begins = server.status == 'I';
    if (begins && lacks_settings(record, session.checkout, server)) co_return false;
    if (begins) {
        send_application_name(session, server);
        server.transaction_settings = 0;
    }

    auto statements =
        record.settings.transaction_statements(server.transaction_settings, is_standby);
    if (begins)
        statements.insert(statements.begin(), record.tracker.modes().begin_statement(is_standby));
    // The server parses a whole Query first, so after a change of syntax or encoding each statement
    // needs its own Query.
    const bool is_one_query = !record.settings.transaction_changes_parsing();
    bool can_continue = true;
    std::string sql;
    for (const auto& each : statements) {
        // The previous statement may end with a comment.
        sql.append(sql.empty() ? "" : "\n;").append(each);
        if (is_one_query && &each != &statements.back()) continue;
        if (can_continue && !co_await run_internal(session, server, sql)) can_continue = false;
        sql.clear();
    }
    if (is_standby && server.status != 'I')
        server.residue.add(residue::read_transaction);
    else
        server.residue.remove(residue::read_transaction);
    if (record.settings.has_uncommitted()) server.custom_names.add_known(record.custom_names);
    if (!can_continue || server.status == 'I') co_return false;

    server.transaction_settings = record.settings.transaction_change_count();
    if (is_standby && server.transaction_settings > 0) {
        const auto& client = session.client;
        session.cluster().roles.add({server.node(), client.user(), client.catalog().generation,
                                     record.settings.role_now()});
    }
    co_return true;
}

task<bool> begin_failed_transaction(session_state& session, server_connection& server,
                                    std::string_view reason, bool keeps_modes)
{
    auto sql = session.record.tracker.modes().begin_statement(false);
    // An error outside a savepoint resets the modes.
    if (keeps_modes && sql != "BEGIN") sql += R"(; SAVEPOINT "pgtorii: modes")";
    if (!co_await run_internal(session, server, sql)) co_return false;
    co_return co_await provoke_error(session, server, reason);
}

task<bool> provoke_error(session_state& session, server_connection& server, std::string_view reason)
{
    (void)co_await run_internal(session, server,
                                fmt::format("ROLLBACK TO SAVEPOINT \"pgtorii: {}\"", reason));
    co_return !server.is_broken() && server.status == 'E';
}

task<bool> resume_displaced(session_state& session, server_connection& server)
{
    if (!co_await confirm_facts(session) || !co_await replay_transaction(session, server))
        co_return false;
    // Ask for the isolation level, because it may come from the defaults of the role or the
    // database.
    const auto sql = session.work().reads.savepoint_statements() + "SHOW transaction_isolation";
    const auto level = co_await run_internal(session, server, sql);
    co_return level && (level.value() == "read committed" || level.value() == "read uncommitted");
}

std::optional<primary_run> read_primary_run(session_state& session, const server_connection& server,
                                            const query_result& result)
{
    auto run = result ? primary_run::read(result.value()) : std::nullopt;
    if (!run) return run;
    run->node = server.node();
    run->number = session.cluster().runs.number_of(*run);
    return run;
}

runtime::task<bool> query_primary_run(session_state& session, server_connection& server)
{
    const auto result = co_await run_internal(session, server, primary_run::sql());
    if (server.is_broken()) co_return false;
    const auto now = session.now();
    const auto run = read_primary_run(session, server, result);
    if (run && run->allows_marks) {
        server.run = std::make_unique<primary_run>(*run);
        server.run_seen_at = now;
        co_return true;
    }
    constexpr std::chrono::minutes retry_interval{1};
    server.next_run_query_at = now + retry_interval;
    auto& next_warning = session.cluster().next_run_warning_at;
    if (now >= next_warning) {
        next_warning = now + retry_interval;
        session.client.write_log(
            config::message_level::warning,
            {.message = fmt::format("cannot resolve commits in database \"{}\" on server {}",
                                    session.client.database(), server.node()),
             .detail = run ? "PUBLIC needs the EXECUTE privilege on pg_logical_emit_message() and "
                             "txid_current_if_assigned()."
                       : result ? result.value()
                                : session.work().internal.error_message()});
    }
    session.work().internal.take_error();
    co_return true;
}

}  // namespace pgtorii::core
