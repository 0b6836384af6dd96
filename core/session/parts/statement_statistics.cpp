#include "core/session/parts/statement_statistics.hpp"

#include "core/runtime/log/log_text.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/client_messages.hpp"
#include "protocol/message.hpp"
#include "routing/sql/lexer.hpp"
#include "routing/sql/normalize.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>

namespace pgtorii::core {

using routing::statement_kind;

namespace {

using part = statement_timer::part;

/// The text of a statement, which is looked for in its Query only when it is needed.
struct statement_source {
    std::string_view query;
    const routing::query_facts* facts = nullptr;  ///< Null: `query` has only this statement.
    std::size_t index = 0;
    routing::statement_locator* locator = nullptr;

    std::string_view text() const { return facts ? locator->text_of(*facts, query, index) : query; }
};

/// Finds or creates the statistics entry of a statement that this worker sees for the first time,
/// or has evicted.
[[gnu::noinline]] query_table::handle make_entry(const client& client,
                                                 const routing::statement_facts& facts,
                                                 const statement_source& source)
{
    auto& worker = client.worker;
    if (!worker.queries.is_enabled() || facts.kind == statement_kind::empty) return nullptr;
    auto sql = source.text();
    sql = sql.substr(0, sql.find('\0'));
    if (facts.fingerprint == 0) {
        facts.fingerprint = facts.kind == statement_kind::unparsed
                                ? routing::unparsed_fingerprint
                                : worker.facts.fingerprint(sql, source.query.size());
    }
    const query_table::key key{facts.fingerprint, client.query_owner};
    if (auto known = worker.queries.find(key)) return known;
    const bool is_parsed = facts.fingerprint != routing::unparsed_fingerprint;
    return worker.queries.insert(
        key,
        {.fingerprint = facts.fingerprint,
         .login_user = std::string{client.login_user()},
         .user = std::string{client.user()},
         .database = std::string{client.database()},
         .text = is_parsed ? routing::normalize(sql) : "<unparsed statement>"},
        worker.loop.now());
}

/// Returns a statement's statistics entry.
query_table::handle entry_of(const client& client, const routing::statement_facts& facts,
                             const statement_source& source)
{
    auto known = client.worker.queries.find({facts.fingerprint, client.query_owner});
    return known ? std::move(known) : make_entry(client, facts, source);
}

/// Counts EXECUTE as a call of the prepared statement, like pg_stat_statements. The fingerprint of
/// EXECUTE itself ignores the name.
[[gnu::noinline]] query_table::handle entry_of_execute(const client& client,
                                                       const session_record& record,
                                                       const routing::statement_facts& facts,
                                                       const statement_source& source)
{
    const auto named = record.prepared.find(facts.name);
    return named && named->facts ? entry_of(client, named->facts->first(), {named->text})
                                 : entry_of(client, facts, source);
}

/// Returns the facts of the statement that an EXECUTE or a PREPARE stands for, or else `facts`.
const routing::statement_facts& executed_facts(const session_record& record,
                                               const routing::statement_facts& facts)
{
    const auto* run = &facts;
    if (facts.kind == statement_kind::execute) {
        const auto named = record.prepared.find(facts.name);
        if (named && named->facts) run = &named->facts->first();
    }
    return run->kind == statement_kind::prepare && run->inner ? run->inner->first() : *run;
}

statement_timer::statement make_timed_statement(const client& client, const session_record& record,
                                                const routing::statement_facts& facts,
                                                const statement_source& source,
                                                statement_target target)
{
    return {.entry = facts.kind == statement_kind::execute
                         ? entry_of_execute(client, record, facts, source)
                         : entry_of(client, facts, source),
            .kind = facts.kind,
            .counts_as = target.counts_as,
            .account = target.account_of(executed_facts(record, facts)),
            .part = facts.kind == statement_kind::prepare ? part::prepare : part::whole,
            .node = static_cast<std::int16_t>(target.node)};
}

double milliseconds_of(clock::duration time)
{
    return std::chrono::duration<double, std::milli>{time}.count();
}

std::string_view log_label_of(part which)
{
    switch (which) {
    case part::parse: return "parse";
    case part::bind: return "bind";
    case part::later_fetch: return "execute fetch from";
    default: return "execute";
    }
}

/// Returns the first statement that can be slow and has a text, or else the last one.
const statement_timer::statement& leading_statement(std::span<const statement_timer::statement> all)
{
    const auto found = std::ranges::find_if(
        all, [](const auto& each) { return each.prepared && each.may_be_slow(); });
    return found != all.end() ? *found : all.back();
}

/// Joins the texts of Executes, without repetitions. Omits BEGIN and similar commands if another
/// statement can be slow.
std::string join_texts(std::span<const statement_timer::statement> all, std::size_t bytes_max)
{
    const bool has_slow = leading_statement(all).may_be_slow();
    std::string text;
    const prepared_statement* last = nullptr;
    for (const auto& each : all) {
        const auto* const run = each.prepared.get();
        if (!run || run == last || (has_slow && !each.may_be_slow()) ||
            (last && last->text == run->text))
            continue;
        if (text.size() > bytes_max) return text + "; ...";
        if (last) text += "; ";
        text += run->text;
        last = run;
    }
    return text;
}

/// Describes the statements of a batch in the format of PostgreSQL's duration log.
std::string describe_batch(const statement_timer& timer)
{
    constexpr std::size_t batch_bytes_max = 8192;
    const auto batch = timer.batch();
    if (!batch.back().prepared) return "statement: " + timer.query_text;
    const auto& first = leading_statement(batch);
    const std::string_view name = first.prepared->name;
    return fmt::format("{} {}: {}", log_label_of(first.part), name.empty() ? "<unnamed>" : name,
                       join_texts(batch, batch_bytes_max));
}

[[gnu::noinline]] void log_if_slow(client& client, const statement_timer& timer)
{
    const auto batch = timer.batch();
    const auto time = timer.batch_time() + timer.wait_time;
    if (batch.empty() || time < client.settings->log_min_duration_statement ||
        batch.back().counts_as == execution_kind::error)
        return;
    const auto& last = batch.back();
    auto detail = last.node >= 0                            ? fmt::format("node: {}", last.node)
                  : last.counts_as == execution_kind::cache ? "node: none (query cache)"
                                                            : "node: none";
    detail += fmt::format(", waited for a connection: {:.3f} ms", milliseconds_of(timer.wait_time));
    if (batch.size() > 1) detail += fmt::format(", statements: {}", batch.size());
    client.log_requested(
        fmt::format("duration: {:.3f} ms  {}", milliseconds_of(time), describe_batch(timer)),
        detail);
}

/// Logs and counts the statements that have been answered.
void record_statements(client& client, statement_timer& timer)
{
    if (logs_durations(client)) log_if_slow(client, timer);
    timer.record(client.worker.figures.statement_time);
}

statement_timer::statement make_timed_prepared(const client& client, const session_record& record,
                                               session_work& work, const prepared_ptr& statement,
                                               statement_target target)
{
    const bool is_known = statement && statement->facts;
    const auto& facts = is_known ? statement->facts : client.worker.unreadable_facts;
    auto sent = make_timed_statement(
        client, record, facts->first(),
        {is_known ? std::string_view{statement->text} : std::string_view{}}, target);
    if (is_known && statement->is_sql) sent.part = part::whole;  // runs the query, not the PREPARE
    sent.prepared = statement;
    if (!statement) work.timer.query_text = "(Execute of a cursor)";
    return sent;
}

bool is_begin(std::string_view sql)
{
    const auto first = routing::lexer{sql}.next().text;
    return equals_ignoring_case(first, "begin") || equals_ignoring_case(first, "start");
}

/// Starts timing an Execute that is about to be sent. `statement` is null if the portal is unknown.
void time_execute(const client& client, const session_record& record, session_work& work,
                  const prepared_ptr& statement, statement_target target)
{
    work.timer.add(make_timed_prepared(client, record, work, statement, target),
                   client.worker.loop.now());
}

}  // namespace

void time_query(const client& client, const session_record& record, session_work& work,
                std::string_view sql, statement_target target)
{
    const auto& facts = *work.request.facts;
    routing::statement_locator locator;
    for (std::size_t i = 0; i < facts.statements.size(); ++i) {
        work.timer.add(make_timed_statement(client, record, facts.statements[i],
                                            {sql, &facts, i, &locator}, target),
                       client.worker.loop.now());
    }
    if (!logs_durations(client)) return;
    sql = sql.substr(0, sql.find('\0'));
    if (work.request.facts == client.worker.unreadable_facts)
        work.timer.query_text = runtime::log::beginning_of(sql);
    else
        work.timer.query_text = sql;
}

void time_message(const client& client, const session_record& record, session_work& work,
                  const request_message& item, int node, int main_node)
{
    if (item.type == 'B') work.timer.forget_portal(item.portal_hash);
    // Parse and Bind may wait for locks. An Execute that is sent with them includes that time.
    if (item.type != 'E' && (!item.statement || !item.is_after_executes)) return;
    const auto execution_target =
        target_on(node, main_node, item.reason.value_or(work.request.reason));
    if (work.request.is_single_statement && item.statement && work.timer.is_empty() &&
        time_single_statement(client, work, *item.facts(), execution_target))
        return;
    auto sent = make_timed_prepared(client, record, work, item.statement, execution_target);
    if (item.type != 'E') {
        sent.part = item.type == 'P' ? part::parse : part::bind;
    } else if (sent.part == part::whole) {
        sent.part = work.timer.part_of_execute(item.portal_hash, item.max_rows > 0);
        sent.portal = item.portal_hash;
        sent.rows = item.max_rows;
    }
    work.timer.add(std::move(sent), client.worker.loop.now());
    if (item.type == 'E') work.timer.absorb_preparations();
}

void note_ready(client& client, statement_timer& timer)
{
    timer.finish(client.worker.loop.now());
    record_statements(client, timer);
}

void note_completion(client& client, session_work& work, std::uint64_t rows)
{
    auto& timer = work.timer;
    const auto now = client.worker.loop.now();
    // All statements of a Query are logged together, as in PostgreSQL.
    if (timer.is_batch_over(now) && !work.progress.is_query()) record_statements(client, timer);
    timer.complete(rows, now);
    // The client may take long to send the rest of its request.
    if (work.progress.is_open_ended() && !timer.next()) record_statements(client, timer);
}

void note_failure(client& client, const session_record& record, session_work& work,
                  const prepared_ptr& subject)
{
    auto& timer = work.timer;
    const auto now = client.worker.loop.now();
    timer.leave_shortcut(now);
    if (subject && !timer.next() && times_statements(client))
        time_execute(client, record, work, subject, {});
    if (timer.next() && timer.is_batch_over(now)) record_statements(client, timer);
    timer.fail(now);
    timer.record(client.worker.figures.statement_time);
}

void record_without_server(client& client, const session_record& record, session_work& work,
                           std::string_view sql, execution_kind kind, std::uint64_t rows)
{
    if (!times_statements(client)) return;
    if (const bool is_sole = work.request.items.empty() || work.request.is_single_statement;
        is_sole && time_single_statement(client, work, *work.request.facts, {.counts_as = kind})) {
        work.timer.complete_sole(rows);
        return work.timer.record_sole(client.worker.loop.now(),
                                      client.worker.figures.statement_time);
    }
    const auto* const execute = work.request.find('E');
    if (!execute)
        time_query(client, record, work, sql, {.counts_as = kind});
    else
        time_execute(client, record, work, execute->statement, {.counts_as = kind});
    work.timer.complete(rows, client.worker.loop.now());
    record_statements(client, work.timer);
}

void record_refusal(const client& client, const session_record& record)
{
    const auto sql = client.worker.queries.is_enabled() ? unsent_text(client, record) : "";
    if (sql.empty()) return;
    const auto facts = client.worker.facts.find_or_analyze(sql, client.text_rules);
    const bool skips_begin = facts->is_multi() && facts->first().kind == statement_kind::begin;
    const std::size_t index = skips_begin ? 1 : 0;
    const auto& refused = facts->statements[index];
    if (refused.destination == routing::destination::local) return;
    routing::statement_locator locator;
    const statement_source source{sql, facts.get(), index, &locator};
    if (const auto entry = make_timed_statement(client, record, refused, source, {}).entry) {
        entry->row.counts.add_refusal();
        entry->row.counts.wait_time += client.worker.loop.now() - client.state_since;
    }
}

void end_timing(client& client, statement_timer& timer, bool has_failed)
{
    const auto now = client.worker.loop.now();
    timer.leave_shortcut(now);
    if (timer.next() && timer.is_batch_over(now)) record_statements(client, timer);
    if (has_failed) timer.abandon(now);
    note_ready(client, timer);
    timer.discard();
}

std::string unanswered_text(const session_work& work)
{
    const auto pending = work.timer.pending();
    if (pending.empty() || !pending.back().prepared) return std::string{work.running_statement()};
    return join_texts(pending, kept_statement_bytes).substr(0, kept_statement_bytes);
}

std::string_view unsent_text(const client& client, const session_record& record)
{
    std::string_view sql;
    auto rest = client.input.bytes();
    char before = 0;
    while (const auto message = protocol::whole_message(rest)) {
        if (message->type == 'Q') {
            sql = protocol::as_text(message->body);
            return sql.substr(0, sql.find('\0'));
        }
        if (message->type == 'P') {
            if (const auto parse = protocol::read_parse(message->body)) sql = parse->query;
        } else if (message->type == 'B' && before != 'P') {
            const auto bind = protocol::read_bind_names(message->body);
            const auto known =
                bind ? record.prepared.find(std::string{significant_part(bind->statement)})
                     : nullptr;
            if (known && !known->is_cut) sql = known->text;
        }
        if (message->type == 'S' || (!sql.empty() && !is_begin(sql))) break;
        if (message->type != 'D') before = message->type;
        rest = rest.subspan(message->whole.size());
    }
    return sql;
}

void log_replies(client& client, const session_work& work, server_connection& server,
                 std::span<const std::byte> bytes)
{
    const auto verbosity = client.settings->log_backend_messages;
    if (verbosity == config::message_detail::none || work.internal.is_reading()) return;
    const auto name_of = [](char type) {
        return protocol::name_of(protocol::direction::from_server, type);
    };
    while (const auto header = protocol::peek_header(bytes)) {
        bytes = bytes.subspan(std::min(header->total(), bytes.size()));
        if (verbosity == config::message_detail::terse) {
            auto& repeats = server.logged_replies;
            if (repeats.try_extend(header->type)) continue;
            if (repeats.repeat_count() > 0) {
                client.log_requested(
                    fmt::format("last {} message from backend {} repeated {} times",
                                name_of(repeats.type()), server.node(), repeats.repeat_count()));
            }
            repeats.begin(header->type);
        }
        client.log_requested(
            fmt::format("{} message from backend {}", name_of(header->type), server.node()));
    }
}

void write_node_statement(client& client, const session_work& work, const server_connection& server,
                          std::string_view prefix, std::string_view text)
{
    std::string beginning;
    if (std::cmp_greater(text.size(), client.settings->analyze_bytes_max))
        text = beginning = prefix.empty() ? "(statement longer than analyze_bytes_max)"
                                          : runtime::log::beginning_of(text);
    if (client.settings->log_per_node_statement) {
        client.log_requested(fmt::format("DB node id: {} backend pid: {} statement: {}{}",
                                         server.node(), server.backend_pid, prefix, text),
                             fmt::format("route: {}", routing::text_of(work.request.reason)));
    }
    if (client.settings->notice_per_node_statement) {
        const auto message =
            fmt::format("DB node id: {} statement: {}{}", server.node(), prefix, text);
        client.log(config::message_level::notice, {.message = message, .is_asked_for = true});
    }
}

}  // namespace pgtorii::core
