#include "core/catalog/catalog_fetch.hpp"

#include "core/base/ascii.hpp"
#include "routing/catalog/node_tree.hpp"
#include "routing/catalog/queries.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>

namespace pgtorii::core {

using routing::entry_kind;

namespace {

constexpr std::uint32_t forgery_tag = 100;

std::string_view query_of_kind(entry_kind kind)
{
    namespace queries = routing::queries;
    switch (kind) {
    case entry_kind::relation_name: return queries::relation_names;
    case entry_kind::type_name: return queries::type_names;
    case entry_kind::function_name: return queries::function_names;
    case entry_kind::operator_name: return queries::operator_names;
    case entry_kind::converted_name: return queries::converted_names;
    case entry_kind::relation: return queries::relations;
    case entry_kind::relation_writes: return queries::relation_writes;
    case entry_kind::type: return queries::types;
    case entry_kind::function: return queries::functions;
    case entry_kind::environment: return queries::environment;
    case entry_kind::search_path: return queries::search_path;
    }
    return {};
}

std::string_view catalog_encoding(const server_link& link)
{
    for (const auto& [name, value] : link.parameters) {
        if (name == "server_encoding" && (value == "SQL_ASCII" || value == "MULE_INTERNAL"))
            return value;
    }
    return "UTF8";
}

/// Some releases of PostgreSQL lose the role when they undo SET SESSION AUTHORIZATION, so SET LOCAL
/// does not serve for that.
void reset_user(internal_connection& connection)
{
    // This keeps the prepared lookups.
    if (connection.link()->is_fresh()) return connection.query("SET SESSION AUTHORIZATION DEFAULT");
    connection.query("DISCARD ALL");
    connection.link()->note_discard_all();
}

std::string begin_sql(const internal_connection& connection)
{
    const auto& link = *connection.link();
    auto sql = fmt::format(
        "BEGIN ISOLATION LEVEL READ COMMITTED, READ ONLY; SET LOCAL statement_timeout = {};",
        connection.time_limit().count());
    // What a login event trigger has set is not the default.
    if (!link.is_fresh()) sql += " SET LOCAL role TO DEFAULT;";
    if (link.settings) sql += " SET LOCAL idle_in_transaction_session_timeout = 0;";
    return sql;
}

/// The planner does not know how few rows are wanted, and a wrong guess reads a whole catalog,
/// builds a large hash table or starts parallel workers. All users share the results, so the last
/// statement makes sure that no function has replaced a query by DEALLOCATE and PREPARE.
void begin_lookup_transaction(internal_connection& connection)
{
    connection.query(
        fmt::format(
            "{} SET LOCAL search_path = pg_catalog, pg_temp; SET LOCAL client_encoding = {};"
            " SET LOCAL enable_seqscan = off; SET LOCAL enable_bitmapscan = off;"
            " SET LOCAL enable_hashagg = off; SET LOCAL max_parallel_workers_per_gather = 0;"
            " SET LOCAL jit = off; SET LOCAL plan_cache_mode = force_generic_plan;"
            " SELECT FROM pg_prepared_statement() WHERE from_sql AND name ^@ '{}'",
            begin_sql(connection), catalog_encoding(*connection.link()), catalog_statement_prefix),
        forgery_tag);
}

/// Takes a transaction of its own. A savepoint keeps it out of the server's count of rollbacks.
void add_path_query(internal_connection& connection, const routing::catalog_namespace& space)
{
    const auto& link = *connection.link();
    constexpr auto defaults =
        " RESET search_path; RESET client_encoding; RESET standard_conforming_strings";
    connection.query(fmt::format("{}{} SAVEPOINT pgtorii;{}", link.status == 'I' ? "" : "COMMIT; ",
                                 begin_sql(connection), link.is_fresh() ? "" : defaults));
    bool changes_user = false;
    for (const auto& each : space.statements) {
        connection.query(each);
        changes_user |= lower_case(each).find("authorization") != std::string::npos;
    }
    connection.execute({}, routing::queries::search_path, catalog_encoding(link),
                       query_tag(entry_kind::search_path));
    connection.sync();
    connection.query("ROLLBACK TO pgtorii; COMMIT");
    if (changes_user && !link.has_login_trigger) reset_user(connection);
}

void append_element(std::string& array, const routing::entry_key& key)
{
    array += array.empty() ? "{\"" : ",\"";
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
    const auto place = kind == entry_kind::search_path ? into.lower_bound(key) : into.find(key);
    if (place == into.end()) return false;
    place->second.push_back({std::string{fields[1]}, routing::leading_oid(fields[2]),
                             std::string{fields[3]}, std::string{fields[4]},
                             std::string{fields[5]}});
    return true;
}

}  // namespace

runtime::task<internal_connection::outcome> fetch_rows(internal_connection& connection,
                                                       const routing::catalog_namespace& space,
                                                       fetched_rows& into)
{
    std::map<entry_kind, std::string> arrays;
    for (const auto& [key, rows] : into) append_element(arrays[key.kind], key);
    const auto& link = *connection.link();
    if (link.settings && std::ranges::count(*link.settings, "session_authorization",
                                            &session_settings::setting::name) > 0)
        reset_user(connection);
    const bool has_path = arrays.erase(entry_kind::search_path) > 0;
    if (has_path) add_path_query(connection, space);
    if (!arrays.empty() && (has_path || link.status == 'I')) begin_lookup_transaction(connection);
    for (auto& [kind, array] : arrays) {
        std::optional<std::string_view> parameter;
        if (kind != entry_kind::environment) parameter = array += '}';
        connection.execute(fmt::format("{}{}", catalog_statement_prefix, query_tag(kind)),
                           query_of_kind(kind), parameter, query_tag(kind));
    }
    if (!arrays.empty()) connection.sync();
    return connection.exchange([&into](std::uint32_t tag, std::span<const std::byte> body) {
        return tag != forgery_tag && add_fetched_row(into, static_cast<entry_kind>(tag - 1), body);
    });
}

}  // namespace pgtorii::core
