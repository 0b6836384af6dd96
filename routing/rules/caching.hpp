#pragma once

#include "config/parameters/pattern_list.hpp"
#include "routing/catalog/catalog_facts.hpp"
#include "routing/sql/statement_facts.hpp"
#include "routing/sql/transaction_time.hpp"

#include <cstdint>
#include <string_view>

namespace pgtorii::routing {

/// The reason why a result is not read from or stored in the query cache.
enum class cache_refusal : std::uint8_t {
    none,
    not_a_read,
    forbidden,     // the query begins with a NO QUERY CACHE comment
    unsafe_table,  // cache_unsafe_memqcache_table_list
    changing,      // depends on the time, the user, or a function that is not IMMUTABLE
    row_lock,
    system_catalog,
    temporary_table,
    unlogged_table,
    foreign_table,
    row_security,
    catalog_unknown,
    session_state,   // the session has untracked state
    in_transaction,  // the transaction has written, or may have an older snapshot
    partial,         // a row limit, or a request with more than one read
    being_written,   // a write to one of the tables is in progress
    not_replayed,    // a standby lags
    too_large,       // memqcache_maxcache
    unreachable,     // memcached does not respond
};
inline constexpr std::size_t cache_refusal_count =
    static_cast<std::size_t>(cache_refusal::unreachable) + 1;

/// Returns the description for EXPLAIN (ROUTE).
std::string_view text_of(cache_refusal why);
/// Returns the label for metrics.
std::string_view name_of(cache_refusal why);

/// A comment at the very start of a query, as in Pgpool-II: /*FORCE QUERY CACHE*/ or /*NO QUERY
/// CACHE*/, case-insensitive.
enum class cache_hint : std::uint8_t { none, force, forbid };
cache_hint cache_hint_of(std::string_view sql);

/// cache_safe_memqcache_table_list and cache_unsafe_memqcache_table_list. Null means empty.
struct cache_lists {
    const config::pattern_list* safe = nullptr;
    const config::pattern_list* unsafe = nullptr;
};

/// Returns `none` if a query's result depends only on tables, parameters and settings. `catalog` is
/// null if unknown. `sql` is searched for relative times such as 'today'.
cache_refusal judge_caching(const query_facts& text, std::string_view sql,
                            const catalog_facts* catalog, const cache_lists& lists);

}  // namespace pgtorii::routing
