#include "core/session/replies/replies.hpp"

#include "core/session/analyze/extended_messages.hpp"
#include "core/session/analyze/named_statements.hpp"
#include "core/session/analyze/pin_rules.hpp"
#include "core/session/parts/causal_reads.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/parts/statement_statistics.hpp"
#include "core/session/replies/forwarding.hpp"
#include "core/session/replies/reply_effects.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/message.hpp"
#include "protocol/server_messages.hpp"

#include <algorithm>
#include <array>
#include <cstring>
#include <utility>

namespace pgtorii::core {

namespace {

/// Inspected replies are buffered up to this size. Longer ones, such as a huge error, are streamed.
constexpr std::size_t inspected_bytes_max = 32 * 1024;

/// Shorter rows are forwarded only when complete, so that an error can always be sent between two
/// of them.
constexpr std::size_t held_row_bytes_max = 2048;

/// reply_ledger needs this much of an ErrorResponse to read its severity.
constexpr std::size_t error_bytes_min = 69;

/// Returns true for replies that reveal a statement's outcome, after which it cannot be retried
/// transparently. Errors are handled separately.
constexpr bool prevents_retry(char type)
{
    switch (type) {
    case 'D':
    case 'C':
    case 'I':
    case 's':
    case 'G':
    case 'H':
    case 'd':
    case 'c':
    case 'A':
    case 'Z': return true;
    default: return false;
    }
}

/// Returns true if the client receives the notice.
bool on_notice(session_state& session, std::span<const std::byte> body, const protocol::step& reply,
               bool is_internal_reply)
{
    const auto notice = protocol::read_error(body);
    auto& work = session.work();
    if (session.used_ids() && session.ids().on_notice(notice, reply)) return false;
    const bool is_internal = is_internal_reply || work.internal.is_reading();
    // Test the routine, because the message may be translated. This routine raises only warnings.
    if (notice.routine == "SyncRepWaitForLSN") {
        if (is_internal) {
            if (auto* const result = work.internal.result()) result->was_wait_canceled = true;
        } else {
            work.progress.commit_wait.note(commit_wait::sign::warning);
            forbid_retry(session.client, work);
        }
    }
    // Before a crash restart, a server warns its clients that they lose their connection. At a
    // shutdown it also warns of a local commit, which resolve_commits may find to be lost.
    const bool is_crash =
        notice.sqlstate == "57P02" || (notice.sqlstate == "57P01" && work.commit.is_enabled());
    return !is_internal && !is_crash;
}

/// Returns true if the session reads the body of this reply. Rows and COPY data are only forwarded.
constexpr bool is_inspected(char type)
{
    switch (type) {
    case 'D':
    case 'd':
    case 'T':
    case 'V': return false;
    default: return true;
    }
}

/// Records the result type from a RowDescription or NoData.
void note_described(session_work& work, server_connection& server, char type,
                    std::span<const std::byte> body, const protocol::step& reply)
{
    using protocol::expected_kind;
    if (reply.kind != expected_kind::describe_statement &&
        reply.kind != expected_kind::describe_portal) {
        return;
    }
    const auto shape = [type, body] {
        return type == 'T' ? protocol::shape_of_row(body) : no_result_shape;
    };
    if (reply.consumer == consumer::internal && reply.tag == 0) {
        if (auto* const result = work.internal.result()) result->shape = shape();
        return;
    }
    work.pending.answered(reply, [&](const prepared_ptr& statement) {
        if (!statement || statement->name.empty() || reply.swallowed) return;
        statement->shape = shape();
        statement->described_on = server.connected_at;
        const auto entry = server.statements.find(statement->link_name());
        if (entry != server.statements.end() && entry->second.id == statement->id)
            entry->second.shape = statement->shape;
    });
}

/// Returns true if a RESET has caused this ParameterStatus for application_name. PostgreSQL 13
/// sends it while the statement runs, later versions at the end of the request.
bool reports_reset(session_work& work, const protocol::step& reply)
{
    using routing::setting_change;
    const routing::statement_facts* running = nullptr;
    if (reply.kind == protocol::expected_kind::execute) {
        const auto statement = work.pending.find(reply, reply.kind);
        if (statement && statement->facts) running = &statement->facts->first();
    } else if (work.progress.is_query() && work.progress.has_effects &&
               !work.progress.has_failed() && work.request.facts &&
               work.progress.statement_index < work.request.facts->statements.size()) {
        running = &work.request.facts->statements[work.progress.statement_index];
    }
    const bool was_reset = std::exchange(work.progress.resets_application_name, false);
    if (!running) return was_reset;
    return running->change != setting_change::none && running->change != setting_change::set &&
           running->change != setting_change::set_local;
}

/// Returns true if a standby is running the client's SET of application_name; see route_setup().
bool runs_set_of_name(session_state& session, const server_connection& standby)
{
    const auto& work = session.work();
    const auto sets_name = [](const routing::statement_facts& each) {
        return each.change == routing::setting_change::set && each.name == "application_name";
    };
    return session.transaction.status() == 'I' && session.transaction.is_in_request() &&
           work.progress.node() == standby.node() && work.request.facts &&
           std::ranges::any_of(work.request.facts->statements, sets_name);
}

/// Handles a ParameterStatus for application_name, which is not kept in session_settings. On a
/// shared connection RESET restores the name of the client that opened it, and the server reports
/// every change anyway. Returns true to forward the message.
bool on_application_name(session_state& session, server_connection& server, std::string_view value,
                         const protocol::step& reply)
{
    auto& client = session.client;
    auto& work = session.work();
    server.application_name = value;
    if ((work.internal.is_reading() && !work.internal.reports_parameters()) ||
        (&server != session.checkout.main_connection() && !runs_set_of_name(session, server)))
        return false;
    const bool is_reset = reports_reset(work, reply) && client.pool->shares_names;
    const auto new_name = is_reset ? client.startup_application_name() : value;
    if (new_name == client.application_name()) return false;
    if (is_reset)
        work.held.substitute(
            protocol::message_buffer{}.parameter_status("application_name", new_name).bytes());
    client.set_application_name(new_name);
    return !is_reset;
}

/// Gives a session's own notifications the process ID that its client received at login. Returns
/// true to forward the message unchanged.
bool on_notification(const client& client, session_work& work, const server_connection& server,
                     std::span<const std::byte> body)
{
    if (body.size() < sizeof server.backend_pid) return true;
    const auto sender = protocol::read_uint32(body.data());
    note_notified_write(client, sender);
    if (sender != server.backend_pid && sender != client.pid) return true;
    // Another sender that happens to have the client's process ID is given a different one.
    const auto shown = sender == server.backend_pid ? client.pid : server.backend_pid;
    const std::array number{std::byte(shown >> 24), std::byte(shown >> 16), std::byte(shown >> 8),
                            std::byte(shown)};
    protocol::message_buffer replacement;
    replacement.head('A', static_cast<std::uint32_t>(body.size() + 4));
    replacement.raw(number).raw(body.subspan(number.size()));
    work.held.substitute(replacement.bytes());
    return false;
}

/// Handles a ParameterStatus. Returns true to forward it, unless an internal query has caused it or
/// it only shows that the server is a standby.
bool on_parameter(session_state& session, server_connection& server,
                  std::span<const std::byte> body, const protocol::step& reply)
{
    const auto parameter = protocol::read_parameter_status(body);
    if (!parameter) return false;
    if (parameter->name == "application_name")
        return on_application_name(session, server, parameter->value, reply);
    server.may_have_odd_settings = true;
    session.checkout.note_role(server.node(), parameter->name, parameter->value);
    // At any Sync, even an internal one, the server reports changes made by the client's
    // statements.
    const bool is_internal_reply = reply.swallowed && reply.kind != protocol::expected_kind::sync;
    const auto& internal = session.work().internal;
    // An internal query that fails in the client's transaction undoes the client's settings.
    const bool is_abort = internal.has_failed() && server.status == 'T' &&
                          session.transaction.status() == 'T' &&
                          &server == session.checkout.main_connection();
    const bool is_internal = internal.is_reading() || is_internal_reply;
    if (is_internal && !internal.reports_parameters() && !is_abort) return false;
    session.transaction.require_primary();  // it reports the setting at transaction end
    session.work().commit.has_reported_parameter = true;
    if (parameter->name == "TimeZone" || parameter->name == "DateStyle" ||
        parameter->name == "IntervalStyle")
        note_text_setting_changed(session.record, session.checkout);
    const bool reveals_standby =
        parameter->name == "in_hot_standby" || parameter->name == "default_transaction_read_only";
    if (reveals_standby && &server != session.checkout.main_connection()) return false;
    const bool is_new =
        session.client.change_parameter(parameter->name, parameter->value,
                                        value_at_login(server, parameter->name, parameter->value));
    // If the transaction has failed on a standby, that has reported the restored values.
    return is_new || !is_internal;
}

/// Returns the settings under which the server has read the values of an executed statement: those
/// of its Parse for the text, and the present ones for parameters. See also bind_settings().
settings_by_name_ptr settings_of_values(session_record& record, const prepared_statement& executed)
{
    return with_lexical_settings(record.settings.text_settings_now(), executed.text,
                                 executed.text_settings);
}

/// A server reports a setting only before ReadyForQuery, but applies it to the next message.
void anticipate_text_rules(session_state& session, const server_connection& server,
                           const settings_by_name_ptr& before)
{
    const auto& after = session.record.settings.text_settings_now();
    if (after == before) return;
    const auto is_in_doubt = [&](std::string_view name) {
        return may_have_become_nonstandard(name, before, after, value_at_login(server, name));
    };
    auto& rules = session.client.text_rules;
    if (is_in_doubt("standard_conforming_strings")) rules.standard_conforming_strings = false;
    if (is_in_doubt("client_encoding")) rules.ascii_safe_encoding = false;
}

/// Applies the effects of a completed statement to the session.
void on_completed(session_state& session, server_connection& server, const protocol::step& reply,
                  std::span<const std::byte> body)
{
    auto& work = session.work();
    session.pinning.note_answer();
    if (const auto tag = protocol::as_text(body);
        tag.starts_with("SELECT") || tag.starts_with("COPY") || tag.starts_with("EXPLAIN"))
        work.reads.note_result();
    if (work.timer.has_sole())
        work.timer.complete_sole(rows_in(protocol::as_text(body)));
    else if (!work.timer.is_empty())
        note_completion(session.client, work, rows_in(protocol::as_text(body)));
    const auto apply = [&](const routing::statement_facts& facts, std::string_view text,
                           std::span<const routing::assignment> assignments,
                           const settings_by_name_ptr& read_under) {
        const auto tag = protocol::read_command_complete(body);  // an empty statement has no tag
        if (assignments.empty())
            apply_effects(session, server, facts, text, read_under,
                          tag ? *tag : std::string_view{});
        else if (tag && *tag == "SELECT 1")  // not a portal that had already returned its row
            apply_assignments(session, assignments, read_under);
    };
    if (reply.kind == protocol::expected_kind::query ||
        reply.consumer == consumer::converted_query) {
        const auto index = work.progress.statement_index++;
        if (!work.progress.has_effects || !work.request.facts ||
            index >= work.request.facts->statements.size())
            return;
        // The server has read the whole Query before it ran the first statement.
        if (auto& record = session.record; index == 0) {
            work.effects_read_under = record.tracker.status() == 'E'
                                          ? record.settings.text_settings_after_error()
                                          : record.settings.text_settings_now();
        }
        const auto& facts = work.request.facts->statements[index];
        // These are never replayed, and finding their text would mean scanning the whole batch.
        using enum routing::statement_kind;
        constexpr std::array textless{select, insert, update, delete_,
                                      merge,  begin,  commit, rollback};
        const auto text =
            std::ranges::contains(textless, facts.kind)
                ? std::string_view{}
                : work.progress.locator.text_of(*work.request.facts, work.effects_text, index);
        // PostgreSQL 13 reports a setting at once, and later versions at the end of the request.
        const bool are_reports_current = !work.progress.has_executed && server.major_version > 13;
        apply(facts, text, facts.assignments,
              facts.kind == prepare
                  ? with_reported_settings(session.client, session.record, session.checkout, text,
                                           work.effects_read_under, are_reports_current)
                  : work.effects_read_under);
        if (session.used_ids()) session.ids().on_completion(index, protocol::as_text(body));
    } else {
        work.pending.answered(reply, [&](const prepared_ptr& statement) {
            if (statement && statement->facts) {
                const auto before = session.record.settings.text_settings_now();
                apply(statement->facts->first(), statement->text, statement->assignments(),
                      settings_of_values(session.record, *statement));
                anticipate_text_rules(session, server, before);
            }
            if (session.used_ids()) session.ids().on_completion(statement, protocol::as_text(body));
        });
    }
}

using block_opener = request_progress::block_opener;

/// Returns true if an Execute with this command tag leaves no implicit block. VACUUM and others
/// that run several transactions do leave one.
bool ends_implicit_block(std::string_view tag)
{
    constexpr std::array<std::string_view, 12> beginnings{"COMMIT",
                                                          "ROLLBACK",
                                                          "PREPARE TRANSACTION",
                                                          "DISCARD ALL",
                                                          "ALTER SYSTEM",
                                                          "CREATE DATABASE",
                                                          "DROP DATABASE",
                                                          "CREATE TABLESPACE",
                                                          "DROP TABLESPACE",
                                                          "CREATE SUBSCRIPTION",
                                                          "ALTER SUBSCRIPTION",
                                                          "DROP SUBSCRIPTION"};
    return std::ranges::any_of(beginnings, [tag](auto each) { return tag.starts_with(each); });
}

/// Updates `implicit_block` for an Execute that has completed or is suspended.
void follow_implicit_block(session_state& session, const protocol::step& reply,
                           std::string_view tag)
{
    auto& opener = session.work().progress.implicit_block;
    if (ends_implicit_block(tag))
        opener = block_opener::has_ended;
    else if (!reply.swallowed)
        opener = block_opener::client;
    else if (opener == block_opener::has_ended ||
             (opener == block_opener::none && session.transaction.status() == 'I'))
        opener = block_opener::pgtorii;
}

/// Handles ReadyForQuery. Returns false if the client must not receive it yet: a failure on a
/// standby must first abort the transaction on the primary, or the catalog must be checked.
bool on_ready(session_state& session, server_connection& server, char status)
{
    auto& work = session.work();
    auto& record = session.record;
    const auto& transaction = session.transaction;
    session.pinning.note_answer();
    session.client.text_rules = session.client.reported_text_rules;
    // A Parse without a ParseComplete has prepared nothing.
    work.pending.parses().for_each([&server](const prepared_ptr& each) {
        if (!each) return;
        // The name's content on the server is now unknown, so its next user closes it first. A
        // later message of the request may have adopted the entry for an identical statement.
        const auto entry = server.statements.find(each->link_name());
        if (entry != server.statements.end() && entry->second.has_content_of(*each))
            entry->second = {.id = unknown_statement};
    });
    work.pending.forget_parses();
    // A Query before the Sync has dropped the unnamed statement, whose ParseComplete came later
    // than it was sent.
    if (work.progress.has_embedded_query && work.progress.is_query())
        record.prepared.remove(std::string{});
    if (status == 'E') work.portals.undo_unanswered();
    work.portals.forget_journal();
    const bool is_main = &server == session.checkout.main_connection();
    if (work.progress.has_failed_on_main() && !is_main) {
        work.held.hold_for(held_replies::abort);
        return false;
    }
    if (server.residue.has(residue::read_transaction) && !is_main) {
        if (status == 'E') {
            work.held.hold_for(held_replies::abort);
            return false;
        }
        if (transaction.is_deferred())
            server.transaction_settings = record.settings.transaction_change_count();
        record.tracker.ready(status);
        return true;
    }
    return apply_transaction_status(session, server, status, is_main);
}

/// Applies a reply to the session. Returns true to forward it to the client.
bool on_reply(session_state& session, server_connection& server, char type,
              std::span<const std::byte> body, const protocol::step& reply)
{
    auto& work = session.work();
    const bool is_internal_reply =
        reply.what == protocol::verdict::swallow || work.retry_buffer.is_due();
    switch (type) {
    case 'D':
        if (!is_internal_reply) return true;
        if (reply.consumer == consumer::counter_baseline)
            (void)server.catalog_counters.take(first_column(protocol::as_text(body)).value_or(""),
                                               session.now());
        else if (reply.consumer == consumer::replay && reply.tag != 0)
            work.pending.answered(reply, [&](const prepared_ptr& parsed) {
                note_shown_setting(server, *parsed,
                                   first_column(protocol::as_text(body)).value_or(""));
            });
        else if (auto* const result = work.internal.result())
            result->rows.emplace_back(protocol::as_text(body));
        return false;
    case 'Z': {
        const auto status = protocol::read_ready_for_query(body);
        if (!status) return false;
        // This is a failed COPY's second ReadyForQuery, which does not end the current request.
        if (!is_internal_reply && server.ledger.owes_client_results()) [[unlikely]]
            return true;
        server.status = *status;
        server.note_request_end(work.progress.has_failed());
        // The custom settings of a request that follows an internal query are recorded, but not yet
        // defined.
        if (is_internal_reply && !server.ledger.is_idle() && !work.progress.has_failed())
            return false;
        if (work.progress.has_failed())
            server.custom_names.doubt(server.names_before, session.record.custom_names);
        if (!(server.names_before == server.custom_names))
            server.names_before = server.custom_names;
        if (is_internal_reply) return false;
        // Later messages must not join a failed COPY's request: their effects would count as rolled
        // back.
        if (work.progress.is_open_ended() && server.ledger.is_idle()) [[unlikely]]
            work.progress.end_failed_copy(session.stream.streaming_bytes() > 0);
        if (work.timer.has_sole())
            work.timer.record_sole(session.now(), session.worker().figures.statement_time);
        else if (!work.timer.is_empty())
            note_ready(session.client, work.timer);
        return on_ready(session, server, *status) &&
               session.stream.end_request(!session.client.last_sqlstate().empty());
    }
    case 'C':
        if (reply.kind == protocol::expected_kind::execute)
            follow_implicit_block(session, reply, protocol::as_text(body));
        if (!is_internal_reply) on_completed(session, server, reply, body);
        return !is_internal_reply && !work.held.has_substitute();
    case 'I':
        if (!is_internal_reply) on_completed(session, server, reply, {});
        return !is_internal_reply && !work.progress.hides_empty_query;
    case 't': on_parameter_description(session, server, reply, body); return !is_internal_reply;
    case 'T':
    case 'n': note_described(work, server, type, body, reply); return !is_internal_reply;
    case '1':
        if (!is_internal_reply)
            note_preparation(session.client, work, statement_timer::part::parse);
        work.pending.answered(reply, [&](const prepared_ptr& parsed) {
            if (!is_internal_reply && parsed) session.record.prepared.add(parsed);
        });
        return !is_internal_reply;
    case '2':
        if (!is_internal_reply) note_preparation(session.client, work, statement_timer::part::bind);
        work.pending.answered(reply, [&](const prepared_ptr& bound) {
            work.portals.note_answered('B', reply.tag);
            if (!is_internal_reply && bound) session.record.prepared.note_reading(bound);
        });
        return !is_internal_reply;
    case '3':
        work.pending.answered(reply, [&](const prepared_ptr& closed) {
            work.portals.note_answered('C', reply.tag);
            if (!is_internal_reply && closed)
                note_closed(session.record, session.checkout, *closed);
        });
        return !is_internal_reply;
    case 's':
        follow_implicit_block(session, reply, {});
        if (!is_internal_reply) {
            work.reads.note_result();
            work.standby.note_suspension();
            session.pinning.note_answer();
        }
        if (const auto* const fetch = is_internal_reply ? nullptr : work.timer.next())
            note_completion(session.client, work, fetch->rows);
        // With a limit of one row, set_config() has run although its statement never completes.
        work.pending.answered(reply, [&](const prepared_ptr& executed) {
            if (!is_internal_reply && executed && executed->facts) {
                apply_assignments(session, executed->assignments(),
                                  settings_of_values(session.record, *executed));
            }
            if (session.used_ids()) session.ids().on_completion(executed, {});
        });
        return !is_internal_reply;
    case 'E': return on_error(session, server, body, reply);
    case 'S': return on_parameter(session, server, body, reply);
    case 'N': return on_notice(session, body, reply, is_internal_reply);
    case 'A':
        if (session.channels.take_notification(protocol::as_text(body))) return false;
        return on_notification(session.client, work, server, body);
    case 'G':
        // COPY FROM STDIN: the client's data belongs to this request. An extended request needs
        // another Sync after it.
        if (!is_internal_reply && server.ledger.awaits_copy_data()) work.progress.begin_copy_in();
        return !is_internal_reply;
    default: return !is_internal_reply;
    }
}

/// Forwards replies when log_backend_messages is on or notices are held. Notices must precede
/// ReadyForQuery, after which the client reads nothing until its next request.
void forward_and_log(session_state& session, server_connection& server,
                     std::span<const std::byte> passed, std::span<const std::byte> logged)
{
    auto& client = session.client;
    constexpr std::string_view ready_header{"Z\0\0\0\5", 5};
    constexpr std::size_t ready_bytes = ready_header.size() + 1;
    const bool ends_ready = server.ledger.is_idle() && !server.input.is_in_long_message() &&
                            passed.size() >= ready_bytes &&
                            protocol::as_text(passed.last(ready_bytes)).starts_with(ready_header);
    pass(session, passed.first(passed.size() - (ends_ready ? ready_bytes : 0)));
    log_replies(client, session.work(), server, logged);
    if (!ends_ready) return;
    client.is_mid_message = false;
    client.release_notices();
    client.is_mid_message = true;
    pass(session, passed.last(ready_bytes));
}

/// Returns true if the connection's next reply belongs to a request that is still queued.
bool is_between_requests(const session_work& work, const server_connection& server)
{
    return has_queued(work) && server.node() == work.pipeline->node() && server.ledger.is_idle();
}

/// Makes a CommandComplete an internal reply if it is that of an inserted DISCARD SEQUENCES.
void hide_inserted_discard(session_work& work, server_connection& server, protocol::step& reply)
{
    if (reply.what != protocol::verdict::forward || reply.kind != protocol::expected_kind::query ||
        !work.progress.discard.take_completion(work.progress.statement_index))
        return;
    server.residue.remove(residue::foreign_sequences);
    reply.what = protocol::verdict::swallow;
}

/// Commits a Query or FunctionCall that an Execute of pgtorii has put into an implicit transaction
/// block; see keeps_implicit_block(). The client gets the ReadyForQuery of a Sync instead of
/// `reply`. That Sync has no effect if the client has begun a block itself.
void commit_own_block(session_state& session, server_connection& server,
                      std::span<const std::byte> body, protocol::step& reply)
{
    const bool ends_pipeline = reply.kind == protocol::expected_kind::function_call ||
                               (reply.kind == protocol::expected_kind::query &&
                                session.work().progress.has_embedded_query);
    if (!ends_pipeline || reply.what != protocol::verdict::forward ||
        protocol::read_ready_for_query(body) != 'T' || !keeps_implicit_block(server) ||
        !session.is_main(server))
        return;
    // Without the Parse, the server would report that it is idle, but not commit.
    internal_messages out{session.worker(), server, consumer::replay};
    out.only_parse("").to(consumer::client).sync().send();
    reply.what = protocol::verdict::swallow;
    reply.swallowed = true;
}

/// Processes a buffer of replies, and forwards those for the client. Returns the number of bytes
/// consumed; the caller must pass the incomplete rest again. Returns nullopt for an unexpected
/// message.
std::optional<std::size_t> scan_replies(session_state& session, server_connection& server,
                                        std::span<const std::byte> bytes)
{
    auto& work = session.work();
    auto& client = session.client;
    std::size_t at = 0;
    std::size_t unsent_from = 0;  // the bytes from here up to `at` are to be forwarded
    if (server.input.is_in_long_message()) {
        const bool is_forwarded = server.input.is_forwarding();
        at = server.input.take_long_part(bytes.size());
        if (!is_forwarded) unsent_from = at;
        if (auto* const result = work.internal.result(); result && !result->rows.empty())
            result->rows.back().append(protocol::as_text(bytes.first(at)));
        if (!server.input.is_in_long_message() && client.has_held_notices()) {
            pass(session, bytes.subspan(unsent_from, at - unsent_from));
            unsent_from = at;
            client.is_mid_message = false;
            client.release_notices();
            client.is_mid_message = true;
        }
    }
    const auto first = at;
    while (const auto header = protocol::peek_header(bytes.subspan(at))) {
        if (!protocol::is_possible(protocol::server_lengths, *header)) return std::nullopt;
        const auto available = std::min(bytes.size() - at, header->total());
        const bool is_whole = available == header->total();
        if (!is_whole && is_inspected(header->type)) {
            if (header->total() <= inspected_bytes_max || available < error_bytes_min) break;
        }
        if (!is_whole && header->total() <= held_row_bytes_max) break;
        const auto body = bytes.subspan(at + protocol::frame_header::size,
                                        available - protocol::frame_header::size);
        auto reply = server.ledger.on_message(header->type, body);
        if (header->type == 'C') hide_inserted_discard(work, server, reply);
        if (header->type == 'Z' && work.progress.implicit_block == block_opener::pgtorii)
            [[unlikely]]
            commit_own_block(session, server, body, reply);
        if (reply.what == protocol::verdict::misfit) {
            pass(session, bytes.subspan(unsent_from, at - unsent_from));
            log_replies(client, work, server,
                        bytes.subspan(first, at + protocol::frame_header::size - first));
            client.log(
                config::message_level::error,
                fmt::format("unexpected {1} message from server {0}", server.node(),
                            protocol::name_of(protocol::direction::from_server, header->type)));
            return std::nullopt;
        }
        if (reply.consumer == consumer::prelude && header->type == 'E') [[unlikely]] {
            if (reply.is_fatal) (void)on_error(session, server, body, reply);
            // The cancel request was meant for the read, which the primary runs next.
            client.wants_cancel |= work.progress.has_sent_standby_begin &&
                                   protocol::read_error(body).sqlstate == "57014";
            return std::nullopt;
        }
        if (work.retry_buffer.can_retry() && prevents_retry(header->type) &&
            reply.what == protocol::verdict::forward)
            forbid_retry(client, work);
        if (work.progress.commit_wait.is_suspected() && reply.what == protocol::verdict::forward &&
            inspect_commit_reply(session, bytes.subspan(unsent_from, at - unsent_from),
                                 bytes.subspan(at, available), reply)) [[unlikely]]
            unsent_from = at;
        bool is_for_client = header->type == 'D' && reply.what == protocol::verdict::forward
                                 ? true
                                 : on_reply(session, server, header->type, body, reply);
        if (work.progress.has_commit_mark) [[unlikely]] {
            pass(session, bytes.subspan(unsent_from, at - unsent_from));
            unsent_from = at + available;
            is_for_client = take_marked_reply(session, server, bytes.subspan(at, available), reply,
                                              is_for_client);
        } else if (!is_for_client) {
            pass(session, bytes.subspan(unsent_from, at - unsent_from));
            unsent_from = at + available;
            if (work.held.has_substitute()) {
                const auto substitute = work.held.take_substitute();
                pass(session, std::as_bytes(std::span{substitute}));
            }
        }
        at += available;
        if (!is_whole) {
            server.input.begin_long_message(header->total() - available, is_for_client);
            break;
        }
        if (header->type == 'Z' && is_between_requests(work, server)) break;
    }
    // Logging stays outside the loop, which runs for every row.
    if (client.settings->log_backend_messages == config::message_detail::none &&
        !client.has_held_notices())
        pass(session, bytes.subspan(unsent_from, at - unsent_from));
    else
        forward_and_log(session, server, bytes.subspan(unsent_from, at - unsent_from),
                        bytes.subspan(first, at - first));
    return at;
}

/// Handles the current request's replies among `bytes`, and leaves the rest in the connection's
/// input. Returns false for an unexpected message.
bool handle_input(session_state& session, server_connection& server,
                  std::span<const std::byte> bytes)
{
    auto& client = session.client;
    if (session.cluster().view->is_synchronous) note_slow_commit(session, server);
    client.is_mid_message = true;
    const auto used = scan_replies(session, server, bytes);
    client.is_mid_message = session.checkout.has_partial_reply();
    server.input.keep(bytes.subspan(used.value_or(bytes.size())));
    if (client.has_held_notices()) client.release_notices();
    return used.has_value();
}

}  // namespace

void complete_without_server(session_state& session, server_connection& primary,
                             const routing::statement_facts& facts, std::string_view tag,
                             char status)
{
    apply_effects(session, primary, facts, {}, {}, tag);
    const bool is_ready = on_ready(session, primary, status);
    always_assert(is_ready);
}

bool apply_replies(session_state& session, server_connection& server,
                   std::span<const std::byte> replies)
{
    return scan_replies(session, server, replies) == replies.size();
}

void apply_saved_replies(session_state& session, server_connection& server)
{
    const auto saved = server.input.unread();
    if (!saved.empty() && !handle_input(session, server, saved)) server.residue.add(residue::lost);
}

bool read_replies(session_state& session, server_connection& server)
{
    auto& client = session.client;
    if (has_queued(session.work())) [[unlikely]] {
        if (is_between_requests(session.work(), server)) return true;
        client.batch_output();
    }
    const auto scratch = session.worker().loop.scratch();
    const auto carried = server.input.unread().size();
    if (carried > 0) std::ranges::copy(server.input.unread(), scratch.begin());
    const auto bytes_read = server.transport.read(scratch.subspan(carried));
    if (bytes_read.has_error()) return false;
    if (*bytes_read == 0) return true;
    if (!client.is_served) session.work().drained_bytes += *bytes_read;

    auto bytes = scratch.first(carried + *bytes_read);
    // An ErrorResponse ends with a zero byte, and a ReadyForQuery never does.
    if (bytes.back() == std::byte{0} && !server.input.is_in_long_message() &&
        session.work().retry_buffer.can_retry() && server.node() == session.work().progress.node())
        [[unlikely]]
        bytes = remove_interrupted_result(bytes);
    return handle_input(session, server, bytes);
}

bool pump_replies(session_state& session, server_connection& server)
{
    return pump_connection(session, server, [] { return false; });
}

bool pump_internal(session_state& session, server_connection& server)
{
    session.work().internal.set_reading(true);
    const bool can_continue = pump_replies(session, server);
    session.work().internal.set_reading(false);
    return can_continue;
}

std::span<std::byte> remove_interrupted_result(std::span<std::byte> replies)
{
    std::size_t result_at = 0;
    auto rest = replies;
    while (const auto header = protocol::peek_header(rest)) {
        // What follows a ReadyForQuery may belong to another request.
        if (!protocol::is_possible(protocol::server_lengths, *header) ||
            header->total() > rest.size() || header->type == 'Z')
            break;
        const auto body = rest.first(header->total()).subspan(protocol::frame_header::size);
        if (header->type == 'E') {
            const auto error = protocol::read_error(body);
            if (error.sqlstate != "57P01" || !error.is_fatal()) break;
            std::memmove(replies.data() + result_at, rest.data(), rest.size());
            return replies.first(result_at + rest.size());
        }
        rest = rest.subspan(header->total());
        const bool is_result =
            header->type == 'D' ||
            (header->type == 'C' && protocol::as_text(body).starts_with("SELECT "));
        if (!is_result) result_at = replies.size() - rest.size();
    }
    return replies;
}

}  // namespace pgtorii::core
