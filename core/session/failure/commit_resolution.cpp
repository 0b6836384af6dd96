#include "core/session/failure/recovery.hpp"

#include "core/session/parts/client.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/replies/internal_query.hpp"
#include "core/session/replies/replies.hpp"
#include "routing/sql/lexer.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <iterator>
#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

bool stops_resolving(const client& client)
{
    return client.is_over() || client.wants_cancel || client.is_timed_out();
}

/// Runs an internal query. It also fails at the time limit and at a cancel request.
task<query_result> query_primary(session_state& session, server_connection& server,
                                 std::string_view sql)
{
    send_internal_query(session.worker(), server, sql);
    return collect_result(session, server, interruption::cancel);
}

/// Queries one primary for the commit's outcome. The result `in_progress` means that the caller
/// should retry.
task<commit_finding> query_commit_outcome(session_state& session, server_connection& server,
                                          primary_run& before)
{
    const auto& work = session.work();
    const auto failure = [&server](std::string_view reason) {
        return commit_finding{
            server.is_broken() ? commit_outcome::in_progress : commit_outcome::unknown, reason};
    };
    constexpr std::string_view unanswered = "The primary did not report the transaction's status.";
    const auto identity = co_await query_primary(session, server, primary_run::sql());
    const auto current_run = read_primary_run(session, server, identity);
    if (!current_run) co_return failure(unanswered);
    // The query takes a transaction ID. Roll it back, because a commit would wait for standbys.
    auto sql = "BEGIN; " + xid_report::sql(work.commit.mark().xid) + "; ROLLBACK";
    const auto status = co_await query_primary(session, server, sql);
    if (!status) co_return failure(unanswered);
    const auto report = xid_report::read(status.value());
    const auto found =
        judge_commit(work.commit.mark(), work.commit.effects(), before, *current_run, report);
    // If the primary changes again, compare the next one with this primary, which has the
    // transaction in question.
    before = *current_run;
    if (found.outcome != commit_outcome::committed) co_return found;

    // A standby that confirms a later commit has the client's, too, so commit a dummy message.
    sql = fmt::format("BEGIN; SET LOCAL synchronous_commit = {}; "
                      "SET LOCAL client_min_messages = warning; "
                      "SELECT pg_catalog.pg_logical_emit_message(true, 'pgtorii', ''); COMMIT",
                      report.waits_for_apply ? "remote_apply" : "on");
    const auto barrier = co_await query_primary(session, server, sql);
    if (barrier && !barrier.was_wait_canceled) co_return found;
    co_return failure("The transaction is committed on the primary, but no synchronous standby "
                      "has confirmed it.");
}

/// Adds the ParameterStatus messages that follow the commit. To learn the values, the settings of
/// the session and of its transaction are replayed. Returns false if that fails.
task<bool> add_parameters(session_state& session, server_connection& server,
                          protocol::message_buffer& out)
{
    auto& settings = session.record.settings;
    auto statements =
        session_settings::statements_between(server.settings, settings.link_settings());
    statements.emplace_back("BEGIN");
    std::ranges::move(settings.transaction_statements(0), std::back_inserter(statements));
    statements.emplace_back("COMMIT");
    for (const auto& each : statements) {
        if (!co_await query_primary(session, server, each)) co_return false;
    }
    for (const auto& [name, at_login] : server.parameters) {
        if (name == "application_name" || !std::ranges::all_of(name, routing::is_word_part))
            continue;
        const auto shown = co_await query_primary(session, server, "SHOW " + name);
        if (!shown) co_return false;
        out.parameter_status(name, shown.value());
    }
    co_return true;
}

/// Adds the next reply that a COMMIT or a Sync would have got.
void add_pending_reply(protocol::message_buffer& out, const protocol::reply_ledger& pending_replies)
{
    using enum protocol::expected_kind;
    constexpr std::array<std::byte, 2> no_parameters{};
    const auto kind = pending_replies.front().kind;
    const bool is_begun = pending_replies.is_front_begun();
    if (kind == parse)
        out.parse_complete();
    else if (kind == bind)
        out.bind_complete();
    else if (kind == close)
        out.close_complete();
    else if (kind == describe_statement && !is_begun)
        out.head('t', sizeof(std::uint32_t) + no_parameters.size()).raw(no_parameters);
    else if (kind == describe_statement || kind == describe_portal)
        out.head('n', sizeof(std::uint32_t));
    else if (kind == execute || (kind == query && !is_begun))
        out.command_complete("COMMIT");
    else
        out.ready_for_query('I');
}

/// Substitutes `server` for the lost connection, so that the commit has its usual effects on the
/// session. The recorded state of `server` is invalid afterwards. Returns false if the session
/// cannot continue.
task<bool> complete_request(session_state& session, server_connection& server,
                            protocol::reply_ledger pending_replies)
{
    protocol::message_buffer parameters;
    const bool has_parameters = !session.work().commit.has_reported_parameter ||
                                co_await add_parameters(session, server, parameters);
    server.input = {};
    server.ledger = std::move(pending_replies);
    session.transaction.set_node(server.node());
    session.writes.note_resolved_commit();
    while (server.ledger.size() > 0) {
        protocol::message_buffer reply;
        if (server.ledger.size() == 1) reply.raw(parameters.take());
        add_pending_reply(reply, server.ledger);
        if (!apply_replies(session, server, reply.bytes())) co_return false;
    }
    if (session.work().held.is_held_for(held_replies::catalog_check)) {
        session.work().held.end_hold(held_replies::catalog_check);
        session.cluster().note_possible_ddl(session.client.catalog());
        send_ready(session);
    }
    co_return has_parameters;
}

task<commit_finding> resolve_on_primary(session_state& session, primary_run before,
                                        protocol::reply_ledger pending_replies)
{
    auto& client = session.client;
    auto& checkout = session.checkout;
    const scoped_timeout timeout{client, client.settings->failover_hold_timeout};
    commit_finding found{commit_outcome::in_progress,
                         "No primary server was available before the wait ended."};
    while (found.outcome == commit_outcome::in_progress) {
        if (!co_await checkout.wait_for_primary(clock::time_point::max())) break;
        // A new connection has no role or setting of any session.
        const int node = session.cluster().view->primary;
        if (auto* const old = checkout.connection_to(node)) drop_connection(session, *old);
        (void)co_await checkout.obtain(node, true, true);
        auto* const server = checkout.connection_to(node);
        if (!server) {
            checkout.avoid(node);
            continue;
        }
        while (found.outcome == commit_outcome::in_progress && !server->is_broken() &&
               !stops_resolving(client)) {
            found = co_await query_commit_outcome(session, *server, before);
            if (found.outcome == commit_outcome::in_progress)
                co_await client.sleep(std::chrono::milliseconds{200}, interruption::cancel);
        }
        if (found.outcome == commit_outcome::committed &&
            !co_await complete_request(session, *server, pending_replies))
            client.is_gone = true;
        checkout.cancel(*server);  // a wait for standbys would continue after the close
        drop_connection(session, *server);
    }
    client.wants_cancel = false;
    if (found.outcome == commit_outcome::in_progress) found.outcome = commit_outcome::unknown;
    co_return found;
}

}  // namespace

lost_commit::lost_commit(const server_connection& server, clock::time_point lost_at)
    : node(server.node()),
      pending_replies(server.ledger)
{
    if (!server.run) return;
    run = *server.run;
    run->seen_at += std::chrono::duration_cast<primary_run::time>(lost_at - server.run_seen_at);
}

task<commit_finding> resolve_commit(session_state& session, lost_commit lost)
{
    const auto& work = session.work();
    const bool has_completed = work.progress.has_ended_transaction;
    commit_finding found{.reason = "resolve_commits was not available on this connection."};
    if (lost.run) {
        if (const auto known = work.commit.judge_loss(lost.pending_replies.awaits_sync()))
            found = *known;
        else
            found =
                co_await resolve_on_primary(session, *lost.run, std::move(lost.pending_replies));
    }
    if (has_completed && found.outcome == commit_outcome::rolled_back)
        found = {.reason = "The lost server had confirmed the commit, but the primary lacks it."};

    constexpr std::array outcome_texts{"was committed", "was rolled back",
                                       "has an unknown outcome"};
    const auto index = static_cast<std::size_t>(found.outcome);
    const auto xid = work.commit.mark().xid;
    session.worker().figures.interrupted_commits.at(index).add();
    session.client.write_log(
        config::message_level::log,
        {.message =
             fmt::format("connection to server {} was lost during a commit: {} {}", lost.node,
                         xid == 0 ? "the transaction" : fmt::format("transaction {}", xid),
                         outcome_texts.at(index)),
         .detail = std::string{found.reason}});
    co_return found;
}

}  // namespace pgtorii::core
