#include "core/session/route/standby_transactions.hpp"

#include "core/runtime/log/log_text.hpp"
#include "core/session/analyze/analyze.hpp"
#include "core/session/analyze/named_statements.hpp"
#include "core/session/analyze/possible_effects.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/parts/statement_statistics.hpp"
#include "core/statistics/census.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/message.hpp"
#include "routing/sql/statement_key.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <string>
#include <vector>

namespace pgtorii::core {

namespace {

/// Returns the query that a statement runs: for EXECUTE, the prepared one.
routing::query_facts_ptr query_run_by(session_state& session, const routing::query_facts_ptr& facts)
{
    const auto prepared = facts->first().kind == routing::statement_kind::execute
                              ? prepared_facts(session.record, *facts)
                              : nullptr;
    return routing::content_of(prepared ? prepared : facts);
}

/// Returns the tables and views that a query uses: by the catalog cache if it knows them, else as
/// written.
std::vector<std::string> tables_used_by(session_state& session,
                                        const routing::query_facts_ptr& facts)
{
    const auto query = query_run_by(session, facts);
    const auto* const catalog = routing::needs_catalog(*query) ? facts_of(session, query) : nullptr;
    std::vector<std::string> tables;
    if (catalog) {
        tables = catalog->tables;
        std::ranges::copy(catalog->written_tables, std::back_inserter(tables));
        if (!catalog->tables_are_all) std::ranges::copy(catalog->trees, std::back_inserter(tables));
        if (!catalog->tables.empty() && !catalog->has_unresolved_name) return tables;
    }
    for (const auto& each : query->statements) {
        std::ranges::copy(each.relations, std::back_inserter(tables));
        std::ranges::copy(each.dropped, std::back_inserter(tables));
    }
    return tables;
}

/// Records the tables that a read on a standby reaches through a parent.
void note_members(session_state& session, const routing::query_facts_ptr& facts)
{
    const auto query = query_run_by(session, facts);
    const auto* const catalog = routing::needs_catalog(*query) ? facts_of(session, query) : nullptr;
    if (!catalog || catalog->trees.empty()) return;
    for (const auto& table : catalog->tables) {
        const auto is_table = [&table](const std::string& name) {
            return may_be_same_table(name, table);
        };
        if (std::ranges::none_of(query->first().relations, is_table))
            session.work().standby.note_member(table, catalog->trees);
    }
}

/// Returns true for DO, dynamic SQL and other code whose tables are not known.
bool may_use_any_table(session_state& session, const routing::query_facts_ptr& facts)
{
    const auto query = query_run_by(session, facts);
    const auto* const catalog = routing::needs_catalog(*query) ? facts_of(session, query) : nullptr;
    const auto hides_tables = [](const routing::statement_facts& each) {
        return each.effects_unknown || each.block || each.runs_texts;
    };
    return std::ranges::any_of(query->statements, hides_tables) ||
           (catalog && !catalog->reads_are_known);
}

/// Like tables_used_by(), with the former members of their trees that the transaction has read.
/// Returns nullopt if the query may use any table.
std::optional<std::vector<std::string>> tables_used_again_by(session_state& session,
                                                             const routing::query_facts_ptr& facts)
{
    if (!facts || may_use_any_table(session, facts)) return std::nullopt;
    const auto query = query_run_by(session, facts);
    const auto* const catalog = routing::needs_catalog(*query) ? facts_of(session, query) : nullptr;
    // No lookup is made once the transaction may have run DDL itself. A name can then stand for any
    // view or parent.
    if (!catalog && routing::needs_catalog(*query) && session.client.catalog().is_relied_on())
        return std::nullopt;
    auto tables = tables_used_by(session, facts);
    if (catalog) session.work().standby.add_members(catalog->trees, tables);
    return tables;
}

/// Records the relations that DDL names. The catalog cache may know their schemas and partitions.
void note_altered(session_state& session, const routing::query_facts& ddl)
{
    auto& record = session.client.catalog().altered_tables;
    auto& change = session.work().altering;
    const auto query = query_for_altered(session.client, ddl);
    const auto* const catalog = query ? applicable_facts_of(session, query) : nullptr;
    const bool is_resolved =
        catalog && catalog->tables_are_all && !ddl.is_multi() && !session.effects.catalog.has_ddl();
    for (const auto& statement : ddl.statements) {
        for (const auto& name : statement.altered) {
            const auto is_named = [&name](const std::string& table) {
                return may_be_same_table(table, name);
            };
            const bool is_found = is_resolved && !name.ends_with('.') &&
                                  std::ranges::any_of(catalog->tables, is_named);
            if (!is_found) change.add(record, name);
            if (!catalog) continue;
            // The other tables are partitions, or lie below a view.
            for (const auto& each : catalog->tables) {
                if (is_named(each) || !catalog->trees.empty()) change.add(record, each);
            }
        }
    }
    if (!catalog) return;
    for (const auto& each : catalog->trees) change.add(record, each);
}

void note_alterations(session_state& session, const routing::query_facts_ptr& facts)
{
    note_altered(session, *facts);
    const bool may_truncate = facts->runs_hidden_code || !facts->first().altered.empty();
    if (const auto* const catalog = may_truncate ? applicable_facts_of(session, facts) : nullptr) {
        for (const auto& each : catalog->truncated_tables)
            session.work().altering.add(session.client.catalog().altered_tables, each);
    }
}

/// Returns the queries that the request starts in the current transaction. Null stands for an
/// unknown one.
std::vector<routing::query_facts_ptr>
queries_started_by(const client& client, const session_work& work, const request_framing& framing)
{
    if (framing.bytes == 0) {
        // A Query inside an extended request is streamed, and not analyzed before.
        const auto sql = whole_query_text(client.unread());
        return {sql ? client.worker.facts.find_or_analyze(*sql, client.text_rules) : nullptr};
    }
    if (!framing.is_whole) return {nullptr};
    if (framing.type == request_framing::kind::query) return {work.request.facts};
    std::vector<routing::query_facts_ptr> found;
    for (const auto& item : work.request.items) {
        if (item.type == 'F') found.emplace_back();
        if (item.type != 'B' || !item.statement) continue;
        const auto& facts = item.bound_statement()->facts;
        if (facts && routing::begins_or_ends(facts->first()) &&
            facts->first().kind != routing::statement_kind::begin)
            break;
        found.push_back(facts && item.statement->is_sql ? routing::content_of(facts) : facts);
    }
    return found;
}

/// Returns true if the query needs the snapshot before it ends the transaction.
bool needs_snapshot(const routing::query_facts_ptr& query)
{
    if (!query) return true;
    for (const auto& each : query->statements) {
        if (each.kind == routing::statement_kind::commit ||
            each.kind == routing::statement_kind::rollback)
            break;
        if (!routing::is_independent_of_snapshot(each)) return true;
    }
    return false;
}

protocol::pg_error snapshot_conflict(const checkout& checkout)
{
    if (!joined_connection(checkout)) {
        return {.sqlstate = "40001",
                .message = "the snapshot of this transaction was lost with its standby",
                .hint = "Run the transaction again."};
    }
    return {.sqlstate = "40001",
            .message =
                "statement cannot run on the standby that has the snapshot of this transaction",
            .hint = "Run the transaction again. It will then run on the primary."};
}

/// Hashes a statement's text without literals and comments, together with the database, the user
/// and the settings that affect name resolution.
std::uint64_t statement_fingerprint(const client& client, const session_record& record,
                                    std::string_view sql)
{
    // Only the beginning of a longer Query is still known when a standby refuses it.
    if (sql.size() + protocol::frame_header::size >=
        static_cast<std::size_t>(client.settings->repair_bytes_max))
        sql = sql.substr(0, kept_statement_bytes);
    routing::statement_key general{SIZE_MAX};
    std::string key{general.make(sql, routing::omission::comments_and_data) ? general.text() : sql};
    for (const auto part : {client.database(), client.user()}) {
        key += '\0';
        key += part;
    }
    for (const auto& each : record.settings.recorded_namespace()) {
        key += '\0';
        key += each;
    }
    return std::hash<std::string>{}(key);
}

}  // namespace

routing::query_facts_ptr query_for_altered(const client& client, const routing::query_facts& ddl)
{
    constexpr std::size_t bytes_max = 4096;
    std::string sql;
    for (const auto& statement : ddl.statements) {
        for (std::string_view name : statement.altered) {
            if (name.ends_with('.') || name.contains('"') || sql.size() > bytes_max) continue;
            sql += sql.empty() ? "SELECT FROM " : ", ";
            if (const auto dot = name.find('.'); dot != std::string_view::npos) {
                sql += fmt::format(R"("{}".)", name.substr(0, dot));
                name.remove_prefix(dot + 1);
            }
            sql += fmt::format(R"("{}")", name);
        }
    }
    return sql.empty() ? nullptr : client.worker.facts.find_or_analyze(sql, client.text_rules);
}

void add_standby_traits(session_state& session, const routing::query_facts_ptr& facts,
                        std::string_view sql, routing::session_traits& traits)
{
    const auto& client = session.client;
    auto& work = session.work();
    if (!traits.transaction_shareable || traits.has_standby_snapshot ||
        routing::begins_or_ends(facts->first()))
        return;
    if (traits.transaction_isolation == routing::isolation::repeatable_read) {
        work.standby.note_first_query(statement_fingerprint(client, session.record, sql));
        traits.is_remembered_transaction =
            client.catalog().primary_transactions.contains(work.standby.first_query());
    }
    if (!client.settings->load_balance_driver_transactions) return;
    // On the primary, the read waits for the DDL, as it would on a single server.
    const auto& altered = client.catalog().altered_tables;
    work.request.tables_version = altered.version();
    traits.reads_table_under_ddl =
        altered.has_open_change() &&
        std::ranges::any_of(tables_used_by(session, facts), [&](const std::string& each) {
            return altered.has_since(each, work.request.tables_version);
        });
}

void note_tables(session_state& session, const routing::query_facts_ptr& facts, bool is_on_primary)
{
    const auto& client = session.client;
    const auto& tracker = session.record.tracker;
    auto& work = session.work();
    if (!facts->is_multi() && routing::begins_or_ends(facts->first())) return;
    if (is_on_primary && !facts->is_plain_read) note_alterations(session, facts);
    if (std::ranges::count(facts->statements, routing::statement_kind::rollback_to_savepoint,
                           &routing::statement_facts::kind) > 0)
        work.standby.note_rollback_to_savepoint();
    // A snapshot's standby keeps its locks.
    if (session.transaction.status() != 'T' || tracker.is_repeatable_read()) return;
    if (is_on_primary) {
        if (work.standby.has_reads() ||
            routing::may_share_transaction(tracker.traits(), *client.rules()))
            work.standby.note_locked(tables_used_by(session, facts), tracker.has_savepoint());
        return;
    }
    const auto version = work.request.tables_version != 0
                             ? work.request.tables_version
                             : client.catalog().altered_tables.version();
    work.standby.note_read(tables_used_by(session, facts), version);
    if (may_use_any_table(session, facts)) work.standby.note_opaque_read(version);
    note_members(session, facts);
}

std::optional<protocol::pg_error>
conflict_of(session_state& session, const request_framing& framing, const server_connection& server)
{
    const auto& work = session.work();
    const auto& tracker = session.record.tracker;
    if (tracker.request_ends_transaction() || session.transaction.status() == 'I')
        return std::nullopt;
    const auto queries = queries_started_by(session.client, work, framing);
    // In a failed transaction, the server itself rejects the first statement, and skips the rest.
    const bool may_recover =
        queries.empty() || !queries.front() ||
        queries.front()->first().kind == routing::statement_kind::rollback_to_savepoint ||
        (session.transaction.is_in_request() && work.progress.may_end_failed_state);
    if (session.transaction.status() == 'E' && !may_recover) return std::nullopt;
    if (tracker.has_standby_snapshot()) {
        const bool conflicts =
            session.is_main(server) && std::ranges::any_of(queries, needs_snapshot);
        return conflicts ? std::optional{snapshot_conflict(session.checkout)} : std::nullopt;
    }
    for (const auto& each : queries) {
        const auto table =
            work.standby.find_altered(tables_used_again_by(session, each),
                                      session.client.catalog().altered_tables, work.altering);
        if (!table) continue;
        return protocol::pg_error{
            .sqlstate = "40001",
            .message =
                fmt::format("could not serialize access due to concurrent DDL on \"{}\"", *table),
            .detail = "Another session has emptied, replaced or altered it since this transaction "
                      "read it on a standby.",
            .hint = "Run the transaction again."};
    }
    return std::nullopt;
}

bool refuse_conflict(session_state& session, const request_framing& framing,
                     const server_connection& server)
{
    auto error = conflict_of(session, framing, server);
    if (!error) return false;
    auto& client = session.client;
    if (session.record.tracker.has_standby_snapshot() && joined_connection(session.checkout)) {
        remember_transaction(client, session.work());
        client.write_log(
            config::message_level::log,
            {.message =
                 "REPEATABLE READ transactions that begin like this one now stay on the primary",
             .detail =
                 fmt::format("It needed the primary for: {}",
                             runtime::log::beginning_of(unsent_text(client, session.record)))});
    }
    client.refuse(std::move(*error));
    return true;
}

void remember_transaction(const client& client, const session_work& work)
{
    client.catalog().primary_transactions.remember(work.standby.first_query());
}

void leave_idle_standby(session_state& session)
{
    auto& work = session.work();
    const auto* const standby = joined_connection(session.checkout);
    if (!standby || !standby->ledger.is_idle() || session.record.tracker.has_standby_snapshot())
        return;
    const auto* const unnamed = work.portals.find({});
    if ((work.standby.may_have_unfinished_named() && work.portals.has_named_on(standby->node())) ||
        (unnamed && unnamed->node == standby->node() && work.standby.has_unfinished_portal()))
        return;
    leave_standby(session);
}

bool is_remembered_write(const client& client, const session_record& record, std::string_view sql)
{
    auto& worker = client.worker;
    return !client.cluster().remembered_writes.is_empty() &&
           client.cluster().remembered_writes.contains(statement_fingerprint(client, record, sql),
                                                       worker.loop.now());
}

void remember_write(const client& client, const session_record& record, std::string_view sql)
{
    client.cluster().remembered_writes.remember(
        statement_fingerprint(client, record, sql), client.worker.loop.now(),
        client.settings->repair_memory_expire,
        static_cast<std::size_t>(client.settings->repair_memory_size));
}

void remember_writes(const client& client, const session_record& record,
                     const std::vector<prepared_ptr>& statements)
{
    for (const auto& each : statements) {
        if (each) remember_write(client, record, each->text);
    }
}

}  // namespace pgtorii::core
