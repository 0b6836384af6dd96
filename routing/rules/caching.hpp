#pragma once

#include "config/parameters/pattern_list.hpp"
#include "routing/catalog/catalog_facts.hpp"
#include "routing/sql/statement_facts.hpp"
#include "routing/sql/transaction_time.hpp"

#include <cstdint>
#include <string_view>

namespace pgtorii::routing {

/// Why a result comes from no cache, or goes into none.
enum class cache_refusal : std::uint8_t {
    none,
    not_a_read,
    forbidden,     // by a comment
    unsafe_table,  // cache_unsafe_memqcache_table_list
    changing,      // another answer each time: the time, the user, a function that isn't IMMUTABLE
    row_lock,
    system_catalog,
    temporary_table,
    unlogged_table,
    foreign_table,
    row_security,
    catalog_unknown,
    session_state,   // the session has more than its record of settings tells
    in_transaction,  // one that has written, or whose snapshot may be older
    partial,         // a row limit, or a unit with more than one read
    being_written,   // one of its tables is, at this moment
    not_replayed,    // a standby lags
    too_large,       // memqcache_maxcache
    unreachable,     // memcached
};
inline constexpr std::size_t cache_refusal_count =
    static_cast<std::size_t>(cache_refusal::unreachable) + 1;

/// For people: EXPLAIN (ROUTE).
std::string_view text_of(cache_refusal why);
/// For metrics.
std::string_view name_of(cache_refusal why);

/// What a client asks for at the very beginning of a text, as Pgpool-II reads it:
/// /*FORCE QUERY CACHE*/ or /*NO QUERY CACHE*/, in any case of letters.
enum class cache_wish : std::uint8_t { none, force, forbid };
cache_wish wish_of(std::string_view sql);

/// The tables that an administrator has named. Null is the same as empty.
struct cache_lists {
    const config::pattern_list* safe = nullptr;
    const config::pattern_list* unsafe = nullptr;
};

/// Whether a text's result depends on nothing but tables, parameters and settings. `catalog`: null
/// when it isn't known. `sql`: literals may name a moment ('today').
cache_refusal judge_caching(const query_facts& text, std::string_view sql,
                            const catalog_facts* catalog, const cache_lists& lists);

}  // namespace pgtorii::routing
