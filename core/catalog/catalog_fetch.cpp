#include "core/catalog/catalog_fetch.hpp"

#include "core/base/ascii.hpp"
#include "routing/catalog/name_resolver.hpp"
#include "routing/catalog/node_tree.hpp"
#include "routing/catalog/queries.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>

namespace pgtorii::core {

using routing::entry_kind;

namespace {

/// Tags the query that detects whether user code has replaced one of pgtorii's prepared catalog
/// queries with PREPARE. Any row from it fails the lookup.
constexpr std::uint32_t forgery_tag = 100;
constexpr std::uint32_t nearby_tables_tag = 101;

std::string_view query_of_kind(entry_kind kind)
{
    namespace queries = routing::queries;
    switch (kind) {
    case entry_kind::relation_name: return queries::relation_names;
    case entry_kind::type_name: return queries::type_names;
    case entry_kind::function_name: return queries::function_names;
    case entry_kind::operator_name: return queries::operator_names;
    case entry_kind::converted_name: return queries::converted_names;
    case entry_kind::relation:
    case entry_kind::relation_writes: return queries::relations;
    case entry_kind::type: return queries::types;
    case entry_kind::function: return queries::functions;
    case entry_kind::environment: return queries::environment;
    case entry_kind::search_path: return queries::search_path;
    case entry_kind::any_relation: return queries::any_relation;
    }
    return {};
}

std::string_view catalog_encoding(const server_connection& link)
{
    for (const auto& [name, value] : link.parameters) {
        if (name == "server_encoding" && (value == "SQL_ASCII" || value == "MULE_INTERNAL"))
            return value;
    }
    return "UTF8";
}

/// Restores the connection's login user. Some releases of PostgreSQL lose the role when they undo
/// SET SESSION AUTHORIZATION, so SET LOCAL cannot be used for it.
void reset_user(internal_connection& connection)
{
    // Unlike DISCARD ALL, this keeps the prepared lookup statements.
    if (connection.link()->is_fresh()) return connection.query("SET SESSION AUTHORIZATION DEFAULT");
    connection.query("DISCARD ALL");
    connection.link()->note_discard_all();
}

/// Returns SQL for the settings under which names are read. A rollback to the savepoint undoes
/// them.
std::string name_settings(const server_connection& link)
{
    return fmt::format(
        "SET LOCAL search_path = pg_catalog, pg_temp; SET LOCAL client_encoding = {}",
        catalog_encoding(link));
}

/// Begins a read-only transaction for catalog queries, with settings that force index scans: the
/// planner does not know how few rows are wanted, and a wrong guess reads a whole catalog, builds a
/// large hash table or starts parallel workers. All users share the results, so the last statement
/// makes sure that no function has replaced a query by DEALLOCATE and PREPARE.
void begin_lookup_transaction(internal_connection& connection, bool commits = false)
{
    const auto& link = *connection.link();
    auto sql = fmt::format(
        "{}BEGIN ISOLATION LEVEL READ COMMITTED, READ ONLY; SET LOCAL statement_timeout = {};",
        commits ? "COMMIT; " : "", connection.time_limit().count());
    // Undo a session's SET ROLE. A fresh connection keeps its role, which a login event trigger may
    // have set to something other than the default.
    if (!link.is_fresh()) sql += " SET LOCAL role TO DEFAULT;";
    if (link.settings) sql += " SET LOCAL idle_in_transaction_session_timeout = 0;";
    connection.query(
        fmt::format(
            "{} SET LOCAL enable_seqscan = off; SET LOCAL enable_bitmapscan = off;"
            " SET LOCAL enable_hashagg = off; SET LOCAL max_parallel_workers_per_gather = 0;"
            " SET LOCAL jit = off; SET LOCAL plan_cache_mode = force_generic_plan;"
            " SAVEPOINT pgtorii; {};"
            " SELECT FROM pg_prepared_statement() WHERE from_sql AND name ^@ '{}'",
            sql, name_settings(link), catalog_statement_prefix),
        forgery_tag);
}

void add_query(internal_connection& connection, entry_kind kind,
               std::initializer_list<std::optional<std::string_view>> parameters)
{
    connection.execute(fmt::format("{}{}", catalog_statement_prefix, query_tag(kind)),
                       query_of_kind(kind), parameters, query_tag(kind));
}

/// Adds the search path query, which runs under the settings of `space`, between two rollbacks to
/// the savepoint. Returns false if it has had to end the transaction.
bool add_path_query(internal_connection& connection, const routing::catalog_namespace& space)
{
    const auto& link = *connection.link();
    constexpr auto defaults =
        "; RESET search_path; RESET client_encoding; RESET standard_conforming_strings";
    connection.query(fmt::format("ROLLBACK TO pgtorii{}", link.is_fresh() ? "" : defaults));
    bool changes_user = false;
    for (const auto& each : space.statements) {
        connection.query(each);
        changes_user |= lower_case(each).find("authorization") != std::string::npos;
    }
    add_query(connection, entry_kind::search_path, {catalog_encoding(link)});
    connection.sync();
    connection.query("ROLLBACK TO pgtorii; " + (changes_user ? "COMMIT" : name_settings(link)));
    if (changes_user && !link.residue.has(residue::login_trigger)) reset_user(connection);
    return !changes_user;
}

/// Returns true if `wanted` asks for the search path of `space` without its role.
bool wants_path_without_role(const routing::catalog_namespace& space, const fetched_rows& wanted)
{
    const auto& path = wanted.lower_bound({entry_kind::search_path})->first;
    return space.without_role && routing::namespace_key_of(path) != space.key;
}

void append_element(std::string& array, const routing::entry_key& key)
{
    array += array.empty() ? "\"" : ",\"";
    for (const char each :
         key.kind >= entry_kind::relation ? std::to_string(key.object) : key.name) {
        if (each == '"' || each == '\\') array += '\\';
        array += each;
    }
    array += '"';
}

bool add_fetched_row(fetched_rows& into, entry_kind kind, std::span<const std::byte> body)
{
    std::array<std::string_view, 6> fields;
    if (!routing::read_row(body, fields)) return false;
    routing::entry_key key{kind};
    if (kind < entry_kind::relation)
        key.name = fields[0];
    else
        key.object = routing::leading_oid(fields[0]);
    routing::catalog_row row{std::string{fields[1]}, routing::leading_oid(fields[2]),
                             std::string{fields[3]}, std::string{fields[4]},
                             std::string{fields[5]}};
    const auto position = kind == entry_kind::search_path ? into.lower_bound(key) : into.find(key);
    const auto writes = kind == entry_kind::relation
                            ? into.find({entry_kind::relation_writes, key.object})
                            : into.end();
    if (writes != into.end()) {
        if (auto part = routing::part_for_writes(row)) writes->second.push_back(std::move(*part));
    }
    if (position == into.end()) return writes != into.end();
    if (routing::concerns_reads(row)) position->second.push_back(std::move(row));
    return true;
}

}  // namespace

runtime::task<internal_connection::outcome> fetch_rows(internal_connection& connection,
                                                       const routing::catalog_namespace& space,
                                                       fetched_rows& into)
{
    std::map<entry_kind, std::string> arrays;
    std::string written;
    for (const auto& [key, rows] : into) {
        const bool is_write = key.kind == entry_kind::relation_writes;
        if (is_write) append_element(written, key);
        if (is_write && into.contains({entry_kind::relation, key.object})) continue;
        append_element(arrays[is_write ? entry_kind::relation : key.kind], key);
    }
    const auto& link = *connection.link();
    const auto has_setting = [&link](std::string_view name) {
        return link.settings &&
               std::ranges::contains(*link.settings, name, &session_settings::setting::name);
    };
    // PostgreSQL 18 reports the search_path that our COMMIT restores, and a session's encoding may
    // be unable to represent it.
    if (has_setting("session_authorization") ||
        (link.major_version >= 18 && has_setting("client_encoding") && has_setting("search_path")))
        reset_user(connection);
    const bool has_path = arrays.erase(entry_kind::search_path) > 0;
    // A search path needs a new transaction: it comes from the server's caches, which an open
    // transaction may not have updated.
    if (link.status == 'I' || has_path) begin_lookup_transaction(connection, link.status != 'I');
    const auto& owner =
        has_path && wants_path_without_role(space, into) ? *space.without_role : space;
    if (has_path && !add_path_query(connection, owner) && !arrays.empty())
        begin_lookup_transaction(connection);
    for (const auto& [kind, elements] : arrays) {
        if (kind == entry_kind::environment || kind == entry_kind::any_relation)
            add_query(connection, kind, {});
        else if (kind == entry_kind::relation)
            add_query(connection, kind, {'{' + elements + '}', '{' + written + '}'});
        else
            add_query(connection, kind, {'{' + elements + '}'});
    }
    if (!arrays.empty()) connection.sync();
    return connection.exchange([&into](std::uint32_t tag, std::span<const std::byte> body) {
        return tag != forgery_tag && add_fetched_row(into, static_cast<entry_kind>(tag - 1), body);
    });
}

runtime::task<internal_connection::outcome> fetch_nearby_tables(internal_connection& connection,
                                                                routing::oid table,
                                                                std::vector<table_name>& into)
{
    if (connection.link()->status == 'I') begin_lookup_transaction(connection);
    const auto key = std::to_string(table);
    const std::array<std::optional<std::string_view>, 1> parameters{key};
    connection.execute(fmt::format("{}{}", catalog_statement_prefix, nearby_tables_tag),
                       routing::queries::nearby_tables, parameters, nearby_tables_tag);
    connection.sync();
    return connection.exchange([&into](std::uint32_t tag, std::span<const std::byte> body) {
        std::array<std::string_view, 2> fields;
        if (tag != nearby_tables_tag || !routing::read_row(body, fields)) return false;
        into.push_back({routing::leading_oid(fields[0]), std::string{fields[1]}});
        return true;
    });
}

}  // namespace pgtorii::core
