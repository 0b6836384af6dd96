#include "core/session/send/send.hpp"

#include "core/cache/query_cache.hpp"
#include "core/runtime/log/log_text.hpp"
#include "core/session/analyze/analyze.hpp"
#include "core/session/analyze/extended_messages.hpp"
#include "core/session/analyze/named_statements.hpp"
#include "core/session/analyze/pin_rules.hpp"
#include "core/session/analyze/possible_effects.hpp"
#include "core/session/checkout/custom_setting_names.hpp"
#include "core/session/checkout/statement_replay.hpp"
#include "core/session/failure/refusal.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/parts/statement_statistics.hpp"
#include "core/session/route/route.hpp"
#include "core/session/route/standby_transactions.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/message.hpp"
#include "routing/rules/decision.hpp"
#include "routing/sql/lexer.hpp"

#include <algorithm>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace pgtorii::core {

using routing::statement_kind;

namespace {

/// SHOW and the empty statement take no snapshot.
bool takes_snapshot(const routing::statement_facts& facts)
{
    return facts.kind != statement_kind::show && facts.kind != statement_kind::empty;
}

std::string_view prefix_of(char type)
{
    switch (type) {
    case 'P': return "Parse: ";
    case 'B': return "Bind: ";
    default: return "Execute: ";
    }
}

void count_statements(cluster_context& cluster, const server_connection& server,
                      const routing::query_facts& facts)
{
    for (const auto& each : facts.statements)
        cluster.counters.count(server.node(), each.stats_class);
}

/// Returns true if the primary joins a request whose reads ran elsewhere, for a statement that sets
/// transaction modes or must run alone. PostgreSQL must reject such a statement after a query
/// (25001).
bool must_emulate_earlier_reads(const session_state& session, const server_connection& server)
{
    auto& checkout = session.checkout;
    if (checkout.connections.size() < 2 || session.transaction.status() != 'I' ||
        server.node() != checkout.main_node() || server.ledger.awaits_sync()) {
        return false;
    }
    const bool has_open_segments =
        std::ranges::any_of(checkout.connections, [&server](const auto& each) {
            return each.get() != &server && each->ledger.awaits_sync();
        });
    if (!has_open_segments) return false;
    return session.work().request.has_message([&](const request_message& item) {
        if (!item.facts()) return false;
        switch (item.facts()->first().kind) {
        case statement_kind::begin:
        case statement_kind::set_transaction: return session.transaction.has_read_elsewhere();
        case statement_kind::commit_prepared:
        case statement_kind::discard:
        case statement_kind::maintenance:
        case statement_kind::ddl:
        case statement_kind::other: return session.work().progress.has_executed;
        default: return false;
        }
    });
}

/// Sends the primary an internal statement with the same effect on the transaction as the reads on
/// standbys, and no more. In PostgreSQL the Parse of a query takes the snapshot, but only an
/// Execute begins a pipeline.
void emulate_earlier_reads(session_state& session, server_connection& server)
{
    const auto* const sql = session.transaction.has_read_elsewhere() ? "SELECT 1" : "SHOW port";
    internal_messages out{session.worker(), server};
    (session.work().progress.has_executed ? out.run(sql) : out.only_parse(sql)).send();
}

/// Records the effects and the expected reply of a FunctionCall.
void note_function_call_sent(session_state& session, server_connection& server,
                             std::uint32_t function)
{
    if (session.checkout.connections.size() > 1 && !server.ledger.is_skipping())
        end_request_elsewhere(session, &server);
    session.record.tracker.sent_unknown();
    // The effects of any other function OID are unknown.
    if (is_large_object_function(function)) {
        record_effects(session, server,
                       {.state = 0,
                        .catalog = routing::catalog_effect::none,
                        .uncertainty = routing::uncertainty::none});
    } else {
        pin(session, "a function call",
            session.checkout.shares_connections() ? pin_end::discard : pin_end::audit);
        record_effects(session, server, {});
    }
    server.ledger.expect(protocol::expected_kind::function_call);
    session.work().progress.sent_end(server.ledger.is_skipping());
}

/// Records the effects of a Bind, at which the planner runs functions and resolves names. An
/// Execute that follows at once records them instead.
void note_bind(session_state& session, server_connection& server, const request_message& item)
{
    if (!item.facts()) return;
    const auto& items = session.work().request.items;
    const bool is_listed =
        !items.empty() && !std::less{}(&item, items.data()) && !std::less{}(&items.back(), &item);
    if (is_listed) {
        auto next = items.begin() + (&item - items.data()) + 1;
        if (next != items.end() && next->type == 'D') ++next;
        if (next != items.end() && next->type == 'E' && next->statement == item.bound_statement())
            return;
    }
    const auto& content = routing::content_of(item.bound_statement()->facts);
    session.work().progress.has_planned |= routing::needs_catalog(*content);
    if (routing::needs_catalog(*content))
        record_effects(session, server,
                       possible_effects(session, content, session.is_main(server)));
    else if (session.is_main(server))
        session.writes.add_tables(possible_effects(session, content));  // FETCH may run the portal
}

/// Returns the possible effects of an Execute whose portal no known Bind has opened. The portal may
/// be an SQL cursor, belong to a statement that code has prepared, or not exist.
routing::statement_effects effects_of_unknown_portal(const session_state& session,
                                                     const server_connection& server)
{
    routing::statement_effects found{.uncertainty = routing::uncertainty::unresolved_name};
    const bool has_run_code = server.residue.has(residue::names_by_code) ||
                              server.residue.has(residue::unknown_state) ||
                              session.record.tracker.is_pinned();
    const bool can_only_fail = session.transaction.status() == 'I' && !has_run_code &&
                               !session.pinning.is_pinned() && !session.pinning.has_state() &&
                               cannot_see_custom_settings(session.transaction, session.work());
    if (can_only_fail) found.state = 0;
    return found;
}

/// Writes as much of a message as has arrived, with the statement's name on server connections.
void write_renamed(worker_context& worker, server_connection& server, const request_message& item,
                   std::span<const std::byte> bytes)
{
    const auto& name = item.statement->shared_name;
    // The name follows the header and either the portal name (Bind) or the object type (Describe).
    const std::size_t before =
        protocol::frame_header::size + (item.type == 'B'   ? item.name_bytes + 1
                                        : item.type == 'D' ? 1
                                                           : 0);
    const auto own = bytes.subspan(before);
    const auto own_length =
        static_cast<std::size_t>(std::ranges::find(own, std::byte{}) - own.begin());
    const auto header = protocol::peek_header(bytes);
    const auto length = static_cast<std::uint32_t>(header->length - own_length + name.size());
    auto& out = worker.replies;
    out.head(item.type, length);
    out.raw(bytes.subspan(protocol::frame_header::size, before - protocol::frame_header::size));
    out.raw(std::as_bytes(std::span{name}));
    out.raw(own.subspan(own_length));
    send_buffered(worker, server);
}

std::span<const std::byte> after(const request_message& item, std::span<const std::byte> input)
{
    return input.subspan(std::min<std::size_t>(item.total, input.size()));
}

/// Returns true if the result type that this Describe returns must be recorded, because the client
/// may rely on it later: see must_check_result_type().
bool must_record_description(const checkout& checkout, const server_connection& server,
                             const request_message& item)
{
    if (!item.statement) return false;
    if (!item.names_portal) return !item.statement->name.empty() || item.statement->infers_types;
    // On a connection that the session keeps, the server itself reports a changed result type.
    return !item.statement->name.empty() &&
           (checkout.shares_connections() || item.statement->described_on != server.connected_at);
}

/// Counts and logs an Execute, and records its effects.
void note_execute(session_state& session, server_connection& server, const request_message& item)
{
    auto& work = session.work();
    if (session.client.settings->log_statement && item.statement &&
        !work.retry_buffer.is_retrying())
        session.client.log_statement(item.statement->text);
    if (item.facts()) {
        work.progress.has_executed |= item.facts()->first().kind != statement_kind::empty;
        count_statements(session.cluster(), server, *item.facts());
        note_sent(session, server, item.facts(), item.statement->is_sql);
        if (item.statement->has_bound_settings())
            note_bound_settings(session, server, *item.statement);
        log_node_statement(session.client, work, server, prefix_of('E'), item.statement->text);
    } else {
        session.record.tracker.sent_unknown();
        record_effects(
            session, server,
            item.statement
                ? routing::statement_effects{.uncertainty = routing::uncertainty::unparsed}
                : effects_of_unknown_portal(session, server));
        work.progress.may_end_failed_state = work.progress.has_executed = true;
    }
    if (changes_session_state(session.record, item)) work.progress.sent_state_change();
}

/// Sends a Query with its process IDs translated for the server, and with DISCARD SEQUENCES if
/// `discards`. Returns false, and sends nothing, if the text needs no change.
[[gnu::noinline]] bool send_rewritten_query(session_state& session, server_connection& server,
                                            std::span<const std::byte> bytes, bool discards)
{
    auto& work = session.work();
    const auto original = *whole_query_text(bytes);
    std::optional<std::string> sql;
    if (work.request.facts->uses_process_ids) sql = session.ids().rewrite_query(server, original);
    if (discards) {
        sql = work.progress.discard.insert(*work.request.facts, sql ? *sql : original);
        server.residue.add(residue::foreign_sequences);  // until the command has completed
    }
    if (!sql) return false;
    work.commit.give_up();
    internal_messages{session.worker(), server, consumer::client}.query(*sql).send();
    return true;
}

// In a transaction whose commit_tracker is enabled, a query for the transaction ID (the mark) joins
// the client's messages.

bool is_plain_commit(const routing::query_facts& text)
{
    return !text.is_multi() && text.first().kind == statement_kind::commit && !text.first().chain;
}

/// Returns true if the SQL has a parameter such as $1. Parse would accept that, while a Query gets
/// error 42P02.
bool has_parameter(std::string_view sql)
{
    if (!sql.contains('$')) return false;
    routing::lexer tokens{sql};
    for (auto next = tokens.next(); next.kind != routing::token_kind::end; next = tokens.next()) {
        if (next.kind == routing::token_kind::parameter) return true;
    }
    return false;
}

/// Returns whether the transaction ID query of resolve_commits must precede a COMMIT, or else the
/// end of the request.
commit_tracker::step next_step(session_state& session, const server_connection& server,
                               bool is_commit)
{
    auto& commit = session.work().commit;
    const auto& tracker = session.record.tracker;
    const bool is_main = session.is_main(server);
    if (!is_main && !is_commit) return commit_tracker::step::none;
    if (!is_main || !server.run || tracker.status() == 'E' || session.work().progress.has_failed())
        commit.give_up();
    return is_commit
               ? commit.before_commit()
               : commit.before_sync(!tracker.request_is_open() && tracker.request_may_commit());
}

void send_mark(worker_context& worker, session_work& work, server_connection& server,
               commit_tracker::step step)
{
    const bool withholds = step == commit_tracker::step::mark_and_withhold;
    internal_messages out{worker, server, consumer::commit_mark};
    const std::string name = mark_statement_name;
    if (auto& entry = server.statements[name]; entry.id != mark_statement) {
        out.close_statement(name).parse(name, commit_mark::sql);
        entry = {.id = mark_statement};
        server.note_brought(name);
    }
    out.bind(name, name).execute(name).close_portal(name);
    if (withholds) out.flush();
    out.send();
    if (withholds) server.withhold();
    work.progress.has_commit_mark = true;
}

void send_as_extended(worker_context& worker, server_connection& server, std::string_view sql)
{
    internal_messages out{worker, server, consumer::converted_query};
    out.parse({}, sql).bind({}, {}).describe_portal({}).execute({});
    out.to(consumer::internal).close_portal({}).send();
    server.statements[{}] = {.id = unknown_statement};
}

/// Passes the statements that are about to run to the commit tracker.
void track_statements(session_state& session, const routing::query_facts& text)
{
    auto& commit = session.work().commit;
    if (is_plain_commit(text)) return;
    if (text.is_multi()) commit.give_up();
    for (const auto& each : text.statements) {
        const bool is_execute = each.kind == statement_kind::execute;
        const auto named =
            is_execute ? statement_named(session.record, session.work(), each.name) : nullptr;
        commit.note_statement(named && named->facts ? routing::content_of(named->facts)->first()
                                                    : each);
    }
}

/// Sends the transaction ID query if it must precede this extended message.
void mark_before_message(session_state& session, server_connection& server,
                         const request_message& item)
{
    auto& work = session.work();
    const auto* const facts = item.facts().get();
    const bool is_commit = facts && is_plain_commit(*facts);
    if (item.type == 'F' || item.is_broken || (item.type == 'E' && !facts)) work.commit.give_up();
    if (item.type == 'H') work.progress.has_client_flush = true;
    if (item.type == 'E') work.progress.wants_early_replies = work.progress.has_client_flush;
    if ((item.type == 'P' || item.type == 'B' || item.type == 'D') && !is_commit)
        work.commit.note_message();
    if (item.type != 'S' && !(item.type == 'E' && is_commit)) return;
    const auto step = next_step(session, server, item.type == 'E');
    if (step != commit_tracker::step::none) send_mark(session.worker(), work, server, step);
}

/// If a Query needs a mark (the transaction ID query), sends both and returns true. The text goes
/// by the extended protocol, because a Query commits before its result is sent, and has no place
/// for a mark.
bool send_marked_query(session_state& session, server_connection& server,
                       std::span<const std::byte> query)
{
    auto& work = session.work();
    auto& worker = session.worker();
    if (work.request.is_plain_read()) return false;
    auto sql = protocol::as_text(query.subspan(protocol::frame_header::size));
    const bool is_commit = is_plain_commit(*work.request.facts);
    if (sql.empty() || sql.find('\0') != sql.size() - 1 || has_parameter(sql))
        work.commit.give_up();
    const auto step = next_step(session, server, is_commit);
    if (step == commit_tracker::step::none) return false;

    sql.remove_suffix(1);
    const server_connection::scoped_cork cork{server};
    if (!is_commit) send_as_extended(worker, server, sql);
    send_mark(worker, work, server, step);
    if (is_commit) send_as_extended(worker, server, sql);
    internal_messages{worker, server, consumer::client}.sync().send();
    (void)server.flush();  // the next read detects a failure
    return true;
}

}  // namespace

void record_effects(session_state& session, server_connection& server,
                    const routing::statement_effects& effects)
{
    note_effects(session, server, effects);
    auto& work = session.work();
    if (!effects.only_reads ||
        effects.leaves(~unsigned{routing::statement_effects::recorded_settings}))
        work.reads.forbid_replay();
    if (!session.is_main(server)) return;
    if (work.commit.is_enabled()) {
        work.commit.note_effects(effects);
        if ((effects.runs_code || !routing::is_unlikely(effects.uncertainty)) &&
            effects.writes != routing::extent::nothing) {
            session.record.tracker.note_hidden_write();
            work.retry_buffer.forbid_retry_on_primary();
        }
    }
    session.writes.add(server, effects);
}

void note_sent(session_state& session, server_connection& server,
               const routing::query_facts_ptr& facts, bool runs_content)
{
    auto& work = session.work();
    const bool is_main = session.is_main(server);
    if (work.commit.is_enabled())
        track_statements(session, runs_content ? *routing::content_of(facts) : *facts);
    if (session.client.settings->load_balance_driver_transactions)
        note_tables(session, facts, is_main);
    const bool is_plain =
        facts->is_plain_read && !session.cluster().cache && !session.effects.facts_may_be_stale() &&
        (facts.get() == work.request.plain_read ||
         (!work.pipeline &&
          routing::is_read_without_code(*facts, catalog_of(session, facts, nullptr))));
    if (is_plain) {
        session.record.tracker.sent_plain_read(!is_main);
        server.judged_names.add(routing::all_names);
        if (session.record.tracker.request_writes()) work.retry_buffer.forbid_retry_on_primary();
        if (is_main)
            session.transaction.require_primary();
        else
            session.transaction.note_read_elsewhere();
        return;
    }
    // If no feature needs the exact effects, treat the read as a possible write.
    if (facts->is_plain_read && is_main && session.cluster().view->nodes.size() == 1 &&
        !needs_effect_analysis(session.client, session.checkout) && !session.cluster().cache &&
        !work.commit.is_enabled()) {
        session.record.tracker.sent_plain_read();
        server.judged_names.add(routing::all_names);
        work.retry_buffer.forbid_retry_on_primary();
        work.reads.forbid_replay();
        session.transaction.require_primary();
        session.writes.add_unknown();
        return;
    }
    // BEGIN, COMMIT and ROLLBACK have no effects of their own, except that COMMIT starts the
    // invalidation of cached results.
    if (facts->is_self_contained && !session.cluster().cache &&
        routing::begins_or_ends(facts->first())) {
        session.record.tracker.sent(*facts, *session.client.rules());
        if (ends_failed_state(facts->first())) work.progress.may_end_failed_state = true;
        return;
    }
    const auto prepared = prepared_facts(session.record, *facts);
    const routing::statement_context context{.catalog = catalog_of(session, facts, prepared),
                                             .prepared = prepared.get(),
                                             .is_on_standby = !is_main};
    session.record.tracker.sent(*facts, *session.client.rules(), context);
    // A request that may have had effects must not be retried.
    const bool is_simple = !takes_snapshot(facts->first()) ||
                           facts->first().kind == statement_kind::begin ||
                           (context.catalog && !context.catalog->reading_runs_code);
    const bool may_retry =
        is_simple && !facts->is_multi() && !session.record.tracker.request_writes();
    if (!may_retry) work.retry_buffer.forbid_retry_on_primary();

    for (const auto& each : facts->statements) {
        // Idle pooled connections must not block the statement. Pgpool-II does the same for DROP
        // DATABASE.
        if (each.wants_database_alone) session.cluster().leave_database(each.name);
        if (ends_failed_state(each) || each.effects_unknown)
            work.progress.may_end_failed_state = true;
        if (is_main && each.kind != statement_kind::commit &&
            each.kind != statement_kind::rollback && each.change == routing::setting_change::none)
            session.transaction.require_primary();
        if (!facts->is_stateless) note_defined_settings(session, server, each);
        if (!is_main && takes_snapshot(each)) session.transaction.note_read_elsewhere();
        if (each.utility != routing::utility_kind::none || each.kind == statement_kind::maintenance)
            server.catalog_counters.note_known_write(session.now());
    }
    if (const auto* const sent_with = work.pipeline ? work.pipeline->current_effects() : nullptr)
        record_effects(session, server, *sent_with);
    else
        record_effects(
            session, server,
            possible_effects(session, runs_content ? routing::content_of(facts) : facts, is_main));
    if (session.effects.may_have_temporary()) note_temporary_ddl(session.record, *facts);
}

void enter_request(session_work& work)
{
    work.pending.clear();
    work.effects_text.clear();
    work.internal.forget_prefetched();
    work.progress = {};
    work.held.clear();
    if (work.commit.is_enabled()) work.commit.begin_request();
}

void read_long_text(session_state& session, std::span<const std::byte> part)
{
    auto& scan = session.work().long_text;
    if (!scan) return;
    scan->read({reinterpret_cast<const char*>(part.data()), part.size()});
    if (session.stream.streaming_bytes() > 0) return;
    const bool is_plain = session.client.text_rules.standard_conforming_strings &&
                          session.client.text_rules.ascii_safe_encoding &&
                          scan->has_only_data_statements();
    scan.reset();
    constexpr auto why = "a text longer than long_statement_size_max";
    if (is_plain)
        return pin(session, why,
                   unpin_condition_for_unknown_function(
                       session.client));  // it may call functions or fire triggers
    session.record.tracker.pin();
    pin(session, why);
}

void note_query(session_state& session, server_connection& server, std::span<const std::byte> bytes,
                bool is_whole)
{
    auto& work = session.work();
    auto& client = session.client;
    const auto total = protocol::peek_header(bytes)->total();

    const std::string_view text{reinterpret_cast<const char*>(bytes.data()) + 5, bytes.size() - 5};
    work.query_text = text.substr(0, kept_statement_bytes);
    if (is_whole) {
        const std::string_view sql{reinterpret_cast<const char*>(bytes.data()) + 5, total - 6};
        count_statements(session.cluster(), server, *work.request.facts);
        note_sent(session, server, work.request.facts);
        work.progress.has_effects =
            !work.request.facts->is_plain_read && routing::has_session_effects(*work.request.facts);
        if (work.progress.has_effects) work.effects_text = sql;
        if (!work.request.facts->is_parsed) {
            client.log(config::message_level::log,
                       fmt::format("Unable to parse the query: \"{}\" from client {}({})",
                                   runtime::log::beginning_of(sql), client.peer_name(),
                                   client.peer_port));
        }
        log_node_statement(client, work, server, {}, sql);
    } else {
        // A query that is too long to analyze counts as a write.
        work.request.facts = session.worker().unreadable_facts;
        count_statements(session.cluster(), server, *work.request.facts);
        note_sent(session, server, work.request.facts);
        work.long_text.emplace();
        log_node_statement(client, work, server, {}, "(statement longer than analyze_bytes_max)");
    }
    if (!server.statements.empty()) server.statements.erase(std::string{});
    if (work.progress.has_embedded_query)
        work.portals.close({});
    else
        drop_unnamed_objects(session.record, work);
    if (times_statements(client)) {
        const auto target =
            target_on(server.node(), session.checkout.main_node(), work.request.reason);
        if (!work.timer.is_empty() ||
            !time_single_statement(client, work, *work.request.facts, target))
            time_query(client, session.record, work, text, target);
    }
}

void send_query(session_state& session, server_connection& server, const request_framing& framing,
                std::span<const std::byte> bytes)
{
    auto& work = session.work();
    const auto total = protocol::peek_header(bytes)->total();
    // Inside an extended request, an internal Query or Sync would end the transaction. The server
    // may also skip the client's Query, and keep the unnamed statement.
    const bool is_alone = !work.progress.has_embedded_query;
    const bool may_discard = framing.is_whole && !work.request.is_plain_read();
    const bool is_inside = may_discard && discards_inside_query(session, server);
    const bool discards = may_discard && (is_alone || is_inside) &&
                          must_discard_sequences(session, server, work.request.facts);
    work.progress.discard = {};
    if (discards && !is_inside)
        internal_messages{session.worker(), server, consumer::sequence_reset}
            .query("DISCARD SEQUENCES")
            .send();
    note_query(session, server, bytes, framing.is_whole);
    if (is_alone && !server.statements.empty()) close_stale_names(session, server);
    const bool is_sent = ((work.request.facts->uses_process_ids || (discards && is_inside)) &&
                          send_rewritten_query(session, server, bytes, discards && is_inside)) ||
                         (work.commit.is_enabled() && is_alone && framing.is_whole &&
                          send_marked_query(session, server, bytes));
    if (!is_sent) {
        server.ledger.expect(protocol::expected_kind::query);
        server.send(bytes);
    }
    session.stream.begin_streaming(total - bytes.size());
    work.progress.sent_query(session.stream.streaming_bytes() > 0);
    if (!framing.is_whole) read_long_text(session, bytes.subspan(protocol::frame_header::size));
}

void note_message(session_state& session, server_connection& server, const request_message& item,
                  std::span<const std::byte> input)
{
    auto& work = session.work();
    auto& checkout = session.checkout;
    using protocol::expected_kind;
    std::uint32_t tag = 0;
    const bool is_on_standby = server.node() != checkout.main_node();
    const bool is_journaled = item.names_portal && !item.is_broken;  // can be undone on error
    // A Parse takes a snapshot, too.
    if (is_on_standby && item.facts() && takes_snapshot(item.facts()->first())) {
        session.transaction.note_read_elsewhere();
        if (item.type == 'P' || item.type == 'B') session.record.tracker.note_snapshot(true);
    } else if ((item.type == 'P' || item.type == 'B') && item.is(statement_kind::select)) {
        session.record.tracker.note_snapshot(false);
    }
    if (is_on_standby && (item.type == 'B' || item.type == 'E')) {
        if (item.name_bytes == 0)
            work.standby.note_unnamed_portal(item.type == 'B' || item.max_rows != 0);
        else
            work.standby.note_named_portal(item.type);
    }
    const bool is_timed = item.type == 'P' || item.type == 'B' || item.type == 'E';
    if (is_timed && times_statements(session.client) && !server.ledger.is_skipping())
        time_message(session.client, session.record, work, item, server.node(),
                     checkout.main_node());
    switch (item.type) {
    case 'P':
        // A statement whose text is truncated cannot be replayed on another connection.
        if (item.statement && item.statement->is_cut)
            pin(session, "a long statement", pin_end::audit,
                pinning::long_statement | pinning::anything);
        if (item.statement) {
            if (!item.extra().conflict)
                server.statements[item.statement->link_name()] = {item.statement->id,
                                                                  item.statement->content};
            log_node_statement(session.client, work, server, prefix_of('P'), item.statement->text);
        }
        server.ledger.expect(expected_kind::parse,
                             work.pending.add(expected_kind::parse, item.statement));
        if (needs_internal_describe(item, after(item, input)))
            server.ledger.expect(
                expected_kind::describe_statement,
                work.pending.add(expected_kind::describe_statement, item.statement),
                consumer::replay);
        break;
    case 'B':
        if (item.statement)
            log_node_statement(session.client, work, server, prefix_of('B'), item.statement->text);
        note_bind(session, server, item);
        tag = work.pending.add(expected_kind::bind, item.statement);
        if (is_journaled) work.portals.note_sent('B', server.node(), tag);
        server.ledger.expect(expected_kind::bind, tag);
        break;
    case 'D': {
        const auto kind =
            item.names_portal ? expected_kind::describe_portal : expected_kind::describe_statement;
        log_node_statement(session.client, work, server, {}, "D message");
        if (must_record_description(checkout, server, item))
            tag = work.pending.add(kind, item.statement);
        server.ledger.expect(kind, tag);
        break;
    }
    case 'E':
        note_execute(session, server, item);
        // The completion of a plain read has no effects on the session.
        if (!item.facts() || !item.facts()->is_plain_read)
            tag = work.pending.add(expected_kind::execute, item.statement);
        server.ledger.expect(expected_kind::execute, tag);
        break;
    case 'C':
        log_node_statement(session.client, work, server, {}, "C message");
        tag = work.pending.add(expected_kind::close, item.names_portal ? nullptr : item.statement);
        if (item.names_portal) {
            if (is_journaled) work.portals.note_sent('C', server.node(), tag);
        } else if (!item.is_broken) {
            server.note_close_sent(item.statement ? item.statement->name
                                                  : item.extra().unknown_name);
        }
        server.ledger.expect(expected_kind::close, tag);
        break;
    case 'S':
        if (checkout.connections.size() > 1) end_request_elsewhere(session, &server);
        // The server ignores a Sync during COPY FROM STDIN, so the request continues.
        work.progress.sent_end(server.ledger.awaits_copy_data());
        server.ledger.expect(expected_kind::sync);
        break;
    case 'F': note_function_call_sent(session, server, item.function); break;
    default: break;
    }
}

void write_message(worker_context& worker, server_connection& server, const request_message& item,
                   std::span<const std::byte> input)
{
    const auto following = after(item, input);
    const auto message = input.first(input.size() - following.size());
    if (is_renamed(item))
        write_renamed(worker, server, item, message);
    else
        server.send(message);
    if (item.type != 'P' || !needs_internal_describe(item, following)) return;
    worker.replies.describe_statement(item.statement->link_name());
    send_buffered(worker, server);
}

void send_message(session_state& session, server_connection& server, const request_message& item,
                  std::span<const std::byte> input)
{
    prepare_for_message(session, server, item);
    if (session.work().commit.is_enabled()) mark_before_message(session, server, item);
    note_message(session, server, item, input);
    write_message(session.worker(), server, item, input);
}

void send_extended(session_state& session, server_connection& server,
                   std::span<const std::byte> bytes)
{
    auto& work = session.work();
    work.progress.await_sync();
    const server_connection::scoped_cork cork{server};
    if (must_emulate_earlier_reads(session, server)) emulate_earlier_reads(session, server);
    for (const auto& item : work.request.items)
        send_message(session, server, item, bytes.subspan(item.offset));
    // Flush every connection, because a Sync may be queued on the others too. pump() detects write
    // errors.
    for (const auto& each : session.checkout.connections) (void)each->flush();
}

}  // namespace pgtorii::core
