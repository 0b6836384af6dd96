#include "config/parameters/parameter_tables.hpp"
#include "config/parameters/row.hpp"

namespace pgtorii::config {
namespace {

constexpr parameter query_cache_rows[] = {
    row<&settings::cache_safe_memqcache_table_list>(
        "cache_safe_memqcache_table_list", "",

        "Patterns of unlogged tables whose results may be cached.")
        .at_reload(),
    row<&settings::cache_unsafe_memqcache_table_list>(
        "cache_unsafe_memqcache_table_list", "",
        "Patterns of tables whose results are never cached; overrides "
        "cache_safe_memqcache_table_list.")
        .at_reload(),
    row<&settings::memory_cache_enabled>("memory_cache_enabled", "off",
                                         "Turns on the SELECT result cache."),
    row<&settings::memqcache_auto_cache_invalidation>(
        "memqcache_auto_cache_invalidation", "on",
        "Invalidates cached results automatically when a table that they depend on is modified.")
        .at_reload(),
    row<&settings::memqcache_cache_block_size>(
        "memqcache_cache_block_size", "1MB",
        "Block size of the shared-memory cache; one result must fit in one block.")
        .in(unit::bytes)
        .range(512, int_max)
        .without_effect("results are not stored in blocks: memqcache_maxcache limits their size"),
    row<&settings::memqcache_expire>("memqcache_expire", "0",
                                     "Lifetime of cached results; 0 keeps them until invalidated."),
    row<&settings::memqcache_max_num_cache>(
        "memqcache_max_num_cache", "1000000",
        "Maximum number of results in the in-memory query cache."),
    row<&settings::memqcache_maxcache>("memqcache_maxcache", "400kB",
                                       "Maximum size of a cached result.")
        .in(unit::bytes),
    row<&settings::memqcache_memcached_host>("memqcache_memcached_host", "localhost",
                                             "Host of the memcached server."),
    row<&settings::memqcache_memcached_port>("memqcache_memcached_port", "11211",
                                             "Port of the memcached server."),
    row<&settings::memqcache_method>("memqcache_method", "shmem",
                                     "Where cached results are stored."),
    row<&settings::memqcache_oiddir>(
        "memqcache_oiddir", "/var/log/pgpool/oiddir",
        "Directory in which table-to-cache-entry maps are kept for invalidation.")
        .without_effect("invalidation needs no files"),
    row<&settings::memqcache_total_size>("memqcache_total_size", "64MB",
                                         "Size of the in-memory query cache.")
        .in(unit::bytes)
        .range(0, int64_max),
    row<&settings::memqcache_memcached_authkey>(
        "memqcache_memcached_authkey", "",
        "Secret that signs results in memcached; must be the same on all pgtorii instances that "
        "share results. If empty, results are not shared.")
        .password()
        .ours(),
};

constexpr parameter relation_cache_and_misc_rows[] = {
    row<&settings::check_temp_table>(
        "check_temp_table", "catalog",
        "How temporary tables are detected so that reads of them go to the primary.")
        .at_reload(),
    row<&settings::check_unlogged_table>(
        "check_unlogged_table", "on",
        "Looks up whether a SELECT touches an unlogged table, which must be read from the primary.")
        .in_session(),
    row<&settings::enable_shared_relcache>(
        "enable_shared_relcache", "on",
        "Shares cached system-catalog lookups among sessions through the query-cache storage, even "
        "when the query cache itself is off.")
        .without_effect("catalog lookups are always shared between sessions"),
    row<&settings::work_dir>("logdir", "",
                             "Old spelling of work_dir; from 4.7 an alias that logs a warning and "
                             "is ignored when empty.")
        .old_name_of("work_dir"),
    row<&settings::pid_file_name>(
        "pid_file_name", "/var/run/postgresql/pgpool.pid",
        "Path of the process id file; a relative path is taken from the directory of pgpool.conf. "
        "If empty, none is written."),
    row<&settings::relcache_expire>(
        "relcache_expire", "0", "Lifetime of cached catalog lookups; 0 means they never expire.")
        .range(0, int64_max),
    row<&settings::relcache_query_target>("relcache_query_target", "primary",
                                          "Node that catalog lookups are sent to.")
        .at_reload(),
    row<&settings::relcache_size>("relcache_size", "256",
                                  "Size of the catalog cache of each database, in units of 128 kB. "
                                  "Values below 8 count as 8."),
    row<&settings::work_dir>("work_dir", "/var/log/postgresql",
                             "Directory for the pgpool_status file.")
        .from("4.7"),
    row<&settings::analyze_bytes_max>("analyze_bytes_max", "64kB",
                                      "Maximum length of a statement that can be load balanced or "
                                      "cached. Longer statements are sent to the primary.")
        .in(unit::bytes)
        .range(1024, 16777216)
        .at_reload()
        .ours(),
    row<&settings::analyze_nonstandard_texts>(
        "analyze_nonstandard_texts", "off",
        "Analyzes texts with a backslash or a non-ASCII character also under "
        "standard_conforming_strings = off and in encodings such as SJIS, where their meaning is "
        "certain. If off, such a text goes to the primary and pins the session.")
        .at_reload()
        .ours(),
    row<&settings::long_statement_size_max>(
        "long_statement_size_max", "4MB",
        "Maximum length of a statement that is buffered to find its effects, if greater than "
        "analyze_bytes_max. Longer statements are streamed, and have unknown effects.")
        .in(unit::bytes)
        .range(0, 16777216)
        .at_reload()
        .ours(),
    row<&settings::fact_cache_size>(
        "fact_cache_size", "8MB",
        "Size of each worker thread's cache of statement analysis results. Related caches for "
        "prepared statements, catalog facts and session state checks use up to 1.25 times this "
        "amount in "
        "addition.")
        .in(unit::bytes)
        .ours(),
    row<&settings::catalog_wait_timeout>("catalog_wait_timeout", "1s",
                                         "Maximum time that a statement waits for a catalog lookup "
                                         "before it is sent to the primary.")
        .range(0, 60000)
        .at_reload()
        .ours(),
    row<&settings::catalog_check_interval>(
        "catalog_check_interval", "10s",
        "Interval at which the primary is checked for catalog changes in the databases in use. DDL "
        "on a direct connection is detected within twice this time.")
        .range(100, 86400000)
        .at_reload()
        .ours(),
    row<&settings::catalog_read_ahead>(
        "catalog_read_ahead", "off",
        "Reads the definitions of nearby tables after several lookups of new ones. DDL on a direct "
        "connection can then go unnoticed until the next check, even on a table that has not been "
        "used yet.")
        .at_reload()
        .ours(),
};

constexpr section caches_sections[] = {
    {"query cache", query_cache_rows},
    {"relation cache and misc", relation_cache_and_misc_rows},
};

}  // namespace

std::span<const section> caches_parameters()
{
    return caches_sections;
}

}  // namespace pgtorii::config
