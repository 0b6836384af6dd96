#include "routing/rules/caching.hpp"

#include "core/base/always_assert.hpp"
#include "core/base/ascii.hpp"
#include "routing/effects/statement_effects.hpp"

#include <algorithm>
#include <array>

namespace pgtorii::routing {

namespace {

struct refusal_row {
    cache_refusal why;
    std::string_view name;
    std::string_view text;
};

constexpr refusal_row refusal_rows[] = {
    {cache_refusal::none, "none", "its result may be cached"},
    {cache_refusal::not_a_read, "not_a_read", "it is not a single read-only SELECT"},
    {cache_refusal::forbidden, "forbidden", "a comment forbids it"},
    {cache_refusal::unsafe_table, "unsafe_table",
     "a table is in cache_unsafe_memqcache_table_list"},
    {cache_refusal::changing, "changing",
     "the result depends on the time, the user, or a function that is not IMMUTABLE"},
    {cache_refusal::row_lock, "row_lock", "the query locks rows"},
    {cache_refusal::system_catalog, "system_catalog", "the query reads a system catalog"},
    {cache_refusal::temporary_table, "temporary_table", "the query reads a temporary table"},
    {cache_refusal::unlogged_table, "unlogged_table", "the query reads an unlogged table"},
    {cache_refusal::foreign_table, "foreign_table", "the query reads a foreign table"},
    {cache_refusal::row_security, "row_security", "a table has row security"},
    {cache_refusal::catalog_unknown, "catalog_unknown",
     "the names in the query have not been looked up in the catalog"},
    {cache_refusal::session_state, "session_state",
     "the session has state that is not fully tracked"},
    {cache_refusal::in_transaction, "in_transaction",
     "the transaction has written or must read from the primary, or its isolation level may be "
     "above READ COMMITTED"},
    {cache_refusal::partial, "partial", "the request has a row limit or several queries"},
    {cache_refusal::being_written, "being_written", "one of its tables is being written"},
    {cache_refusal::not_replayed, "not_replayed",
     "the standby may not have replayed the last writes"},
    {cache_refusal::too_large, "too_large", "the result is larger than memqcache_maxcache"},
    {cache_refusal::unreachable, "unreachable", "memcached does not respond"},
};

constexpr bool are_refusals_in_order()
{
    for (std::size_t i = 0; i < std::size(refusal_rows); ++i) {
        if (refusal_rows[i].why != static_cast<cache_refusal>(i)) return false;
    }
    return std::size(refusal_rows) == cache_refusal_count;
}
static_assert(are_refusals_in_order());

bool is_same_letter(char one, char other)
{
    return lower_case(one) == lower_case(other);
}

bool has_prefix_ignoring_case(std::string_view text, std::string_view with)
{
    return text.size() >= with.size() &&
           std::equal(with.begin(), with.end(), text.begin(), is_same_letter);
}

/// Returns true if the list matches a table's written or resolved name, with or without the schema.
bool lists_any_table(const config::pattern_list* list, const statement_facts& read,
                     const catalog_facts* catalog)
{
    if (!list || list->empty()) return false;
    const auto is_listed = [list](std::string_view table) {
        const auto dot = table.find('.');
        return list->matches(table) ||
               (dot != std::string_view::npos && list->matches(table.substr(dot + 1)));
    };
    return std::ranges::any_of(read.relations, is_listed) ||
           (catalog && std::ranges::any_of(catalog->tables, is_listed));
}

}  // namespace

std::string_view text_of(cache_refusal why)
{
    return refusal_rows[static_cast<std::size_t>(why)].text;
}

std::string_view name_of(cache_refusal why)
{
    return refusal_rows[static_cast<std::size_t>(why)].name;
}

cache_hint cache_hint_of(std::string_view sql)
{
    if (!sql.starts_with("/*")) return cache_hint::none;
    if (has_prefix_ignoring_case(sql, "/*FORCE QUERY CACHE*/")) return cache_hint::force;
    return has_prefix_ignoring_case(sql, "/*NO QUERY CACHE*/") ? cache_hint::forbid
                                                               : cache_hint::none;
}

cache_refusal judge_caching(const query_facts& text, std::string_view sql,
                            const catalog_facts* catalog, const cache_lists& lists)
{
    const auto& read = text.first();
    const bool is_read = !text.is_multi() && text.is_parsed && !read.is_long &&
                         read.kind == statement_kind::select && !read.has_into &&
                         !read.has_modifying_with && !read.calls_writing_function &&
                         !read.runs_texts && !is_set_by_select(read);
    if (!is_read) return cache_refusal::not_a_read;
    if (read.has_row_lock) return cache_refusal::row_lock;
    const auto hint = cache_hint_of(sql);
    if (hint == cache_hint::forbid) return cache_refusal::forbidden;
    if (read.reads_temp_schema) return cache_refusal::temporary_table;
    if (!catalog || !catalog->tables_are_all) return cache_refusal::catalog_unknown;
    // Temporary tables are private to a session, so even FORCE QUERY CACHE cannot cache them.
    if (catalog->reads_temporary_table) return cache_refusal::temporary_table;
    const auto found = effects_of(read, catalog);
    if (found.uncertainty == uncertainty::unresolved_name) return cache_refusal::catalog_unknown;
    if (catalog->calls_volatile_function || found.runs_code) return cache_refusal::not_a_read;
    if (catalog->locks_rows) return cache_refusal::row_lock;
    if (catalog->hides_rows) return cache_refusal::row_security;
    if (hint == cache_hint::force) return cache_refusal::none;
    if (lists_any_table(lists.unsafe, read, catalog)) return cache_refusal::unsafe_table;
    if (read.reads_system_catalog || catalog->reads_system_catalog)
        return cache_refusal::system_catalog;
    if (catalog->reads_foreign_table) return cache_refusal::foreign_table;
    if (read.tells_moment || read.asks_of_server || catalog->asks_of_server ||
        catalog->may_answer_otherwise || may_have_time_literal(sql))
        return cache_refusal::changing;
    if (catalog->reads_unlogged_table && !lists_any_table(lists.safe, read, catalog))
        return cache_refusal::unlogged_table;
    return cache_refusal::none;
}

}  // namespace pgtorii::routing
