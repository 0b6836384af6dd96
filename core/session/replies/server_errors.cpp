#include "core/session/replies/reply_effects.hpp"

#include "core/base/ascii.hpp"
#include "core/base/container_image.hpp"
#include "core/session/analyze/pin_rules.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/parts/statement_statistics.hpp"
#include "core/session/replies/forwarding.hpp"
#include "core/session/replies/loss.hpp"
#include "core/session/request/held_replies.hpp"
#include "core/session/route/standby_transactions.hpp"
#include "protocol/server_messages.hpp"

#include <algorithm>
#include <array>
#include <atomic>
#include <memory>
#include <string>

namespace pgtorii::core {

namespace {

void substitute_error(held_replies& held, std::string_view body)
{
    protocol::message_buffer out;
    out.head('E', static_cast<std::uint32_t>(body.size() + 4));
    held.substitute(out.raw(std::as_bytes(std::span{body})).bytes());
}

/// Replaces an error that mentions the statement's shared name by one with the client's name.
void restore_client_name(held_replies& held, std::span<const std::byte> error,
                         const prepared_statement& statement)
{
    std::string rewritten{protocol::as_text(error)};
    const auto at = rewritten.find(statement.shared_name);
    if (statement.shared_name.empty() || at == std::string::npos) return;
    rewritten.replace(at, statement.shared_name.size(), statement.name);
    substitute_error(held, rewritten);
}

/// Handles a FATAL error of a server. Returns true to forward it to the client.
bool on_fatal_error(session_state& session, server_connection& server,
                    const protocol::error_fields& fields)
{
    server.residue.add(residue::closing);  // the server would not read a Terminate
    const bool is_main = &server == session.checkout.main_connection();
    // These codes may mean a shutdown, or the end of only this connection: see
    // handle_connection_loss().
    const bool is_unclear = fields.sqlstate == "57P01" || fields.sqlstate == "57P02";
    server.transport.expect_input();  // the end of the stream may have come with this message
    if (is_unclear) session.cluster().report_shutdown(server.node());
    // transaction_timeout on any server ends the session. A standby's idle timeouts do not, because
    // the session may have been busy on another server.
    const bool ends_session =
        is_main ? !is_unclear : fields.sqlstate == "25P04" && !session.work().retry_buffer.is_due();
    if (ends_session && !session.work().internal.is_reading() &&
        session.transaction.is_in_request()) {
        forbid_retry(session.client, session.work());
        session.client.has_sent_fatal = true;
        session.client.note_error(fields.sqlstate.value_or(""));
        return true;
    }
    // The session either survives the loss, or reports it later.
    session.work().lost_error = std::make_unique<protocol::pg_error>(fields.to_error());
    return false;
}

/// Replaces the error of a COPY FROM STDIN with a FATAL one, because the server may either skip or
/// run the messages that the client has sent after the COPY. Returns false, for on_error().
bool end_unsynchronized_session(client& client, session_work& work,
                                const protocol::error_fields& fields)
{
    work.progress.fail();
    client.has_sent_fatal = true;
    client.terminate();
    auto error = fields.to_error();
    error.severity = "FATAL";
    error.hint = "Send Sync directly after CopyDone or CopyFail to keep the connection.";
    work.held.substitute(protocol::message_buffer{}.error_response(error).bytes());
    return false;
}

/// Returns the last name or value in a server's message, if its language uses plain double quotes.
std::optional<std::string_view> last_quoted(std::string_view message)
{
    const auto end = message.rfind('"');
    const auto start = message.substr(0, end).rfind(" \"");
    if (start == std::string_view::npos) return std::nullopt;
    return message.substr(start + 2, end - start - 2);
}

/// Records the custom settings that the set_config() calls before the failed one have defined
/// permanently. PostgreSQL's message names the setting that it has rejected.
void note_names_before_failure(session_state& session, const protocol::step& reply,
                               std::string_view message)
{
    auto& work = session.work();
    std::span<const routing::assignment> all;
    if (const auto run = work.pending.find(reply, protocol::expected_kind::execute)) {
        if (run->facts) all = run->assignments();
    } else if (reply.kind == protocol::expected_kind::query && work.request.facts &&
               work.progress.statement_index < work.request.facts->statements.size()) {
        all = work.request.facts->statements[work.progress.statement_index].assignments;
    }
    if (all.size() < 2) return;
    const auto text = lower_case(message);
    const auto is_named = [&text](const routing::assignment& each) {
        return text.contains(each.name);
    };
    // The rejected value in the message distinguishes several set_config() calls for one setting.
    const auto value = fmt::format("'{}'", last_quoted(message).value_or(""));
    auto failed = std::ranges::find_if(all, [&](const routing::assignment& each) {
        return is_named(each) && each.sql.contains(value);
    });
    if (failed == all.end()) failed = std::ranges::find_if(all, is_named);
    if (failed != all.end())
        session.record.custom_names.add(std::span{all.begin(), failed}, session.client.identity());
}

/// Reports a server's error as 40001, because a retry of the transaction will avoid it.
void report_as_retryable(client& client, session_work& work, const protocol::error_fields& fields,
                         std::string_view detail, std::string_view hint)
{
    auto error = fields.to_error();
    error.sqlstate = "40001";
    error.detail = detail;
    error.hint = hint;
    replace_reply(client, work, error);
}

/// Handles a transaction ID query of resolve_commits that has failed because its privilege was
/// revoked or its prepared statement was dropped.
void report_refused_mark(client& client, session_work& work, server_connection& server,
                         const protocol::error_fields& fields)
{
    server.run.reset();
    server.doubt_mark_statement();
    report_as_retryable(client, work, fields,
                        "The error is from a statement that pgtorii added for resolve_commits.",
                        "Run the transaction again.");
}

void report_refused_signal(client& client, session_work& work, const protocol::error_fields& fields)
{
    const auto refusal = signal_refusal(fields.message.value_or(""));
    if (!refusal) return;
    replace_reply(client, work, *refusal);
}

/// Handles a cursor that the primary cannot find because it is open on a standby. Only FETCH, MOVE
/// and CLOSE are routed there, not WHERE CURRENT OF or functions that take a cursor name. The
/// cursor's query goes to the primary from now on, and the client gets a retryable error.
void report_cursor_on_standby(client& client, const session_record& record, session_work& work,
                              const server_connection& server, const protocol::error_fields& fields)
{
    const auto standby_statements = work.portals.statements_on_other_nodes(server.node());
    if (standby_statements.empty() || client.settings->repair_memory_size == 0) return;
    constexpr std::size_t whole_name_bytes_max = 59;  // a longer name may have been truncated
    const auto name = last_quoted(fields.message.value_or(""));
    if (name && name->size() <= whole_name_bytes_max) {
        const auto* const opened = work.portals.find(*name);
        if (!opened || opened->node == portal::unplaced || opened->node == server.node()) return;
    }
    remember_writes(client, record, standby_statements);
    report_as_retryable(
        client, work, fields,
        "A cursor that was opened with the extended query protocol is on a standby.",
        "Retry the transaction. Its cursor will then be opened on the primary.");
}

/// Handles error 34000 of the primary: the portal may be lost, or on a standby.
void report_missing_portal(client& client, const session_record& record, session_work& work,
                           const server_connection& primary, const protocol::error_fields& fields)
{
    const auto lost = work.portals.lost_statements(!work.progress.is_query());
    if (lost.empty()) return report_cursor_on_standby(client, record, work, primary, fields);
    const auto& loss = work.portals.last_loss();
    // On a standby, a long export would meet the same conflict at each retry, so send its
    // statements to the primary from now on.
    if (loss.is_recovery_conflict) remember_writes(client, record, lost);
    auto error = rolled_back_error(loss.node);
    error.message = fmt::format("portal on server {} was lost", loss.node);
    error.detail = loss.cause.empty() ? "The transaction has moved to another server connection."
                                      : fmt::format("The server reported: {}.", loss.cause);
    replace_reply(client, work, error);
}

void on_primary_error(client& client, const session_record& record, session_work& work,
                      const server_connection& server, const protocol::error_fields& fields)
{
    // The supposed primary may be in recovery, so probe it. The cause may also be a write that the
    // text does not show.
    if (fields.sqlstate == "25006") client.cluster().request_health_check(server.node());
    if (fields.sqlstate == "53100") client.cluster().report_disk_full(server.node());
    if (fields.sqlstate != "34000") return;
    if (work.refuses_portal && server.status == 'E' && !work.progress.is_query()) {
        const auto refusal = failed_transaction_error();
        return replace_reply(client, work, refusal);
    }
    report_missing_portal(client, record, work, server, fields);
}

/// Returns true if the server has rejected a whole transaction while it parsed the first statement.
/// An error from inside a function has a context.
bool has_run_nothing(const session_state& session, const protocol::error_fields& fields,
                     const protocol::step& reply)
{
    const auto& work = session.work();
    const bool is_alone = session.transaction.status() == 'I';
    if ((!is_alone && (!work.request.facts || work.request.facts->is_parsed)) ||
        !session.record.tracker.request_is_single() || !fields.position || fields.context ||
        !fields.sqlstate.value_or("").starts_with("42"))
        return false;
    if (reply.kind == protocol::expected_kind::query)
        return !work.progress.has_embedded_query && work.progress.statement_index == 0;
    return reply.kind == protocol::expected_kind::parse && work.request.has_end &&
           !work.request.is_pipeline && work.request.count('P') == 1 &&
           work.request.items.front().type == 'P' && work.request.count('E') == 1;
}

/// Returns true if the error rolls back a Query that consists of one DDL statement. Other
/// classes of errors, such as a cancellation, can also follow the commit.
bool rolls_back_ddl(const session_state& session, std::string_view sqlstate,
                    const protocol::step& reply)
{
    constexpr std::array<std::string_view, 7> classes{"0A", "22", "23", "2B", "3F", "42", "55"};
    const auto& work = session.work();
    return session.transaction.status() == 'I' && session.record.tracker.request_is_single() &&
           reply.kind == protocol::expected_kind::query &&
           reply.what != protocol::verdict::swallow && !work.progress.has_embedded_query &&
           work.progress.statement_index == 0 && work.request.facts &&
           work.request.facts->first().is_atomic_ddl &&
           std::ranges::count(classes, sqlstate.substr(0, 2)) > 0;
}

/// Replaces 25P02 with its cause if an internal message before the request has failed the
/// transaction, as when a cancel request came early.
void report_internal_failure(session_state& session, const server_connection& server)
{
    const auto* const cause = session.work().internal.last_error();
    if (cause && server.status == 'E' && session.transaction.status() == 'T' &&
        session.is_main(server))
        replace_reply(session.client, session.work(), *cause);
}

/// An error rolls back a reset that was sent with the request; see queue_reset().
void note_reset_undone(server_connection& server)
{
    server.settings = session_settings::with_unknown(server.settings);
    server.settings_version = server_connection::unknown_version;
}

/// Remembers the statement that a standby has refused or, if that is not known, all candidates.
void remember_refused(const client& client, const session_record& record, const session_work& work,
                      const prepared_ptr& statement)
{
    const auto facts = statement ? statement->facts : work.request.facts;
    if (facts && facts->first().kind == routing::statement_kind::cursor) {
        remember_writes(client, record,
                        work.portals.statements_on_other_nodes(client.cluster().view->primary));
    } else if (statement) {
        remember_write(client, record, statement->text);
    } else if (work.progress.is_query()) {
        const auto whole = work.retry_buffer.query_text();
        remember_write(client, record, whole.empty() ? work.running_statement() : whole);
    } else {
        for (const auto& each : work.request.items) {
            if (each.type == 'E' && each.statement)
                remember_write(client, record, each.statement->text);
        }
        // The Execute may have been in an earlier part of the request.
        if (const auto* const unnamed = work.portals.find({}))
            remember_writes(client, record, {unnamed->statement});
    }
}

/// A missing table or column is the only sign of a lagging standby that pgtorii sees. Logs the cure
/// once.
void suggest_causal_reads(const client& client, std::string_view sqlstate)
{
    static std::atomic_flag is_logged;
    if ((sqlstate != "42P01" && sqlstate != "42703") || !is_configured_by_variables() ||
        client.settings->causal_reads != config::causality::off || is_logged.test_and_set())
        return;
    client.write_log(config::message_level::log,
                     {.message = "a standby did not find a table or column",
                      .detail = "It may not have replayed the latest writes yet.",
                      .hint = "Set PGPOOL_CAUSAL_READS=global to make reads see earlier writes."});
}

/// Handles an error of a standby in a request that cannot be retried on the primary. `statement` is
/// the prepared statement that has failed, or null if that is not known.
void report_standby_error(client& client, const session_record& record, session_work& work,
                          const protocol::error_fields& fields, const prepared_ptr& statement)
{
    suggest_causal_reads(client, fields.sqlstate.value_or(""));
    const auto kind =
        classify_standby_error(fields.sqlstate.value_or(""), fields.routine.value_or(""));
    if (kind == standby_error::conflict) remember_interrupted_fetch(client, record, work);
    if (kind == standby_error::none || fields.sqlstate == "40001" ||
        fields.routine == "exec_stmt_raise")
        return;
    if (kind == standby_error::conflict) {
        return report_as_retryable(client, work, fields,
                                   "The statement conflicted with recovery on a standby.",
                                   "Retry the transaction.");
    }
    const bool would_fail_again =
        client.settings->repair_bytes_max == 0 || client.settings->repair_memory_size == 0 ||
        (record.tracker.is_read_only() && fields.routine == "PreventCommandIfReadOnly");
    if (would_fail_again) return;
    remember_refused(client, record, work, statement);
    if (record.tracker.has_standby_snapshot()) remember_transaction(client, work);
    report_as_retryable(client, work, fields,
                        fmt::format("A standby refused the statement with SQLSTATE {}.",
                                    fields.sqlstate.value_or("")),
                        "Retry the transaction. The statement will then run on the primary.");
}

}  // namespace

bool on_error(session_state& session, server_connection& server, std::span<const std::byte> body,
              const protocol::step& reply)
{
    auto& work = session.work();
    const bool is_internal_reply = reply.what == protocol::verdict::swallow;
    const auto fields = protocol::read_error(body);
    const auto code = fields.sqlstate.value_or(std::string_view{});
    session.cluster().counters.count_error(server.node(), fields.severity_or_empty());
    if (work.progress.is_reset_undoable && server.node() == work.progress.node() &&
        server.status == 'I')
        note_reset_undone(server);
    // A recovery conflict may end the connection, also during an internal query before the request.
    if (reply.is_fatal && server.node() == work.progress.node() &&
        work.retry_buffer.schedule_for_error(code))
        return on_fatal_error(session, server, fields);
    if (reply.consumer == consumer::counter_baseline && !reply.is_fatal) {
        // The cancel request was meant for the client's statement, which the server runs next.
        session.client.wants_cancel |= code == "57014";
        return false;
    }
    if (reply.consumer == consumer::sequence_reset) {
        server.residue.add(residue::foreign_sequences);
        session.client.wants_cancel |=
            code == "57014" && server.status == 'I' && !work.internal.is_reading();
    }
    if (reply.consumer == consumer::internal || reply.consumer == consumer::prelude ||
        reply.consumer == consumer::sequence_reset) {
        work.internal.fail(fields.to_error());
        return false;
    }
    if (reply.is_fatal) return on_fatal_error(session, server, fields);
    if (server.ledger.may_have_ignored_syncs() && server.ledger.owes_client_results())
        return end_unsynchronized_session(session.client, work, fields);
    if (work.retry_buffer.schedule_for_error(code, fields.routine.value_or(""))) return false;
    forbid_retry(session.client, work);
    const auto parsed = work.pending.find(reply, protocol::expected_kind::parse);
    const auto bound = work.pending.find(reply, protocol::expected_kind::bind);
    const auto& prepared = parsed ? parsed : bound;
    if (parsed && !is_internal_reply && parsed->name.empty())
        session.record.prepared.remove(std::string{});
    if (has_run_nothing(session, fields, reply)) {
        withdraw_effects(session, server);
        if (session.transaction.status() == 'I') session.writes.withdraw();
    } else if (rolls_back_ddl(session, code, reply)) {
        withdraw_ddl(session);
    } else if (const auto* const failed =
                   fields.context ? statement_answered_by(work, reply) : nullptr) {
        // Its code may have committed before the error.
        pin_for_unparsed_text(session, server, *failed);
    }
    work.progress.fail();
    session.client.note_error(code);
    if (code == "22P02" && session.used_ids()) report_refused_signal(session.client, work, fields);
    note_failure(session.client, session.record, work, prepared);
    session.record.tracker.failed();
    note_names_before_failure(session, reply, fields.message.value_or(""));
    if (server.ledger.is_skipping()) {
        // The server skips all messages, even a Query, up to a Sync that the client has not sent
        // yet.
        work.progress.await_sync();
    } else if (work.progress.is_query() && session.stream.streaming_bytes() == 0) {
        work.progress.end_query();  // a failed COPY accepts no more data
    }
    if (&server == session.checkout.main_connection())
        on_primary_error(session.client, session.record, work, server, fields);
    else if (!work.retry_buffer.is_due())
        report_standby_error(session.client, session.record, work, fields,
                             prepared ? prepared
                                      : work.pending.find(reply, protocol::expected_kind::execute));
    if (reply.consumer == consumer::commit_mark && (code == "42501" || code == "26000"))
        report_refused_mark(session.client, work, server, fields);
    // The schema has changed unnoticed, so statements prepared from now on must not be shared with
    // older ones.
    const bool is_outdated = code == "0A000" && fields.routine == "RevalidateCachedQuery";
    if (is_outdated) {
        session.client.catalog().reread();
        ++session.client.catalog().generation;
    }
    if (reply.consumer == consumer::lost_commit) {
        if (const auto lost = session.transaction.take_end())
            report_rollback(session.client, work, *lost);
    } else if (code == "25P02" || code == "3B001") {
        // The transaction has failed, or has no such savepoint.
        const auto lost = code == "25P02" ? session.transaction.take_unreported_loss()
                                          : session.transaction.report_loss();
        if (lost)
            report_rollback(session.client, work, *lost);
        else if (code == "25P02")
            report_internal_failure(session, server);
    }
    if (reply.kind == protocol::expected_kind::query && !work.held.has_substitute()) {
        if (const auto restored = work.progress.discard.restore_position(body))
            substitute_error(work.held, *restored);
    }
    if (bound && !work.held.has_substitute()) {
        restore_client_name(work.held, body, *bound);
        // Prepare the statement again next time, as any other connection would.
        if (is_outdated && session.checkout.shares_connections() && !bound->is_sql &&
            !bound->is_cut)
            server.statements[bound->link_name()] = {};
    }
    return !work.held.has_substitute();
}

void remember_interrupted_fetch(const client& client, const session_record& record,
                                const session_work& work)
{
    if (work.request.reason == routing::reason::portal_place)
        remember_writes(client, record,
                        work.portals.statements_on_other_nodes(client.cluster().view->primary));
}

}  // namespace pgtorii::core
