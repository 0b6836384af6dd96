#include "config/parameters/parameter_tables.hpp"
#include "config/parameters/row.hpp"

namespace pgtorii::config {
namespace {

constexpr parameter load_balancing_rows[] = {
    row<&settings::allow_sql_comments>(
        "allow_sql_comments", "off",
        "Ignores SQL comments when judging whether a query may be load balanced or cached; when "
        "off a leading comment blocks both.")
        .in_session(),
    row<&settings::app_name_redirect_preference_list>(
        "app_name_redirect_preference_list", "",
        "Maps startup application_name patterns to a preferred read node with an optional ratio; "
        "overrides the other two redirect lists.")
        .at_reload(),
    row<&settings::database_redirect_preference_list>(
        "database_redirect_preference_list", "",
        "Maps database-name patterns to a preferred read node with an optional ratio; overrides "
        "the user list.")
        .at_reload(),
    row<&settings::disable_load_balance_on_write>(
        "disable_load_balance_on_write", "transaction",
        "For how long a write disables load balancing of later reads.")
        .at_reload(),
    row<&settings::dml_adaptive_object_relationship_list>(
        "dml_adaptive_object_relationship_list", "",
        "Lists object:dependent pairs (a trailing () marks a function) so that a write to one also "
        "pins reads of the other when disable_load_balance_on_write is dml_adaptive.")
        .at_reload()
        .pairs(),
    row<&settings::ignore_leading_white_space>(
        "ignore_leading_white_space", "on",
        "Skips white space at the start of a query when deciding whether it can be load balanced.")
        .at_reload(),
    row<&settings::load_balance_mode>("load_balance_mode", "on",
                                      "Allows read-only queries to be spread over the backends."),
    row<&settings::primary_routing_query_pattern_list>(
        "primary_routing_query_pattern_list", "",

        "Patterns matched against the whole query text; a match sends the SELECT to the primary. "
        "The text includes its comments.")
        .at_reload()
        .separated_by(';')
        .of_queries(),
    row<&settings::read_only_function_list>(
        "read_only_function_list", "",
        "Patterns of functions known not to write; when set, any other function makes a SELECT a "
        "write and write_function_list is not consulted.")
        .at_reload(),
    row<&settings::statement_level_load_balance>(
        "statement_level_load_balance", "off",

        "Chooses the load balance node for each transaction instead of once per session.")
        .at_reload(),
    row<&settings::track_table_mutation_cold_start_duration>(
        "track_table_mutation_cold_start_duration", "2s",
        "Time after a worker starts (or this node becomes leader) during which all reads go to the "
        "primary.")
        .at_reload()
        .range(0, 60000)
        .from("master"),
    row<&settings::track_table_mutation_max_staleness>(
        "track_table_mutation_max_staleness", "1min",
        "Maximum time that a table is read from the primary only, counted from its first write; 0 "
        "means no limit.")
        .at_reload()
        .range(0, 3600000)
        .from("master"),
    row<&settings::track_table_mutation_table_buckets>(
        "track_table_mutation_table_buckets", "1024",
        "Hash buckets of the shared table-mutation map.")
        .range(64, 65536)
        .from("master")
        .without_effect("only track_table_mutation_table_size sets the size of the map"),
    row<&settings::track_table_mutation_table_size>(
        "track_table_mutation_table_size", "2048",
        "Entries of the shared table-mutation map; the oldest are evicted when full.")
        .range(128, 131072)
        .from("master"),
    row<&settings::track_table_mutation_ttl_factor>(
        "track_table_mutation_ttl_factor", "5",

        "A written table is read from the primary only for the measured replication lag "
        "multiplied by this factor. The slowest standby counts, and the time is at least 100 ms.")
        .at_reload()
        .range(1, 100)
        .from("master"),
    row<&settings::user_redirect_preference_list>(
        "user_redirect_preference_list", "",
        "Maps user-name patterns to a preferred read node with an optional ratio; lowest priority "
        "of the three redirect lists.")
        .at_reload()
        .from("4.5"),
    row<&settings::write_function_list>(
        "write_function_list", "",

        "Patterns of functions known to write; SELECTs that call them go to the primary. If it "
        "is set, unlisted functions are load balanced even if they are VOLATILE.")
        .at_reload(),
    row<&settings::load_balance_policy>(
        "load_balance_policy", "weighted",

        "Chooses the node for reads by weight (weighted), or for each transaction as the one of "
        "two nodes that runs fewer requests for its weight (least_busy). A redirect to a "
        "particular node overrides it.")
        .at_reload()
        .ours(),
    row<&settings::causal_reads>(
        "causal_reads", "off",
        "Makes reads see earlier writes of the same session (session), of all sessions of this "
        "process (global), or of any client of the primary (cluster, at the cost of a round trip "
        "to it). A standby serves a read only after it has replayed those writes.")
        .at_reload()
        .ours(),
    row<&settings::causal_reads_by_table>(
        "causal_reads_by_table", "off",

        "Makes a causal read depend only on the writes to the tables that it reads. If off, it "
        "depends on all writes. So it does with pin_unknown_functions = trust, unless the query "
        "cache or resolve_commits is on.")
        .at_reload()
        .ours(),
    row<&settings::causal_reads_poll>(
        "causal_reads_poll", "10ms",
        "Interval at which servers are polled for their LSN while a causal read needs it.")
        .range(1, 10000)
        .at_reload()
        .ours(),
    auto_row<&settings::causal_reads_timeout, &settings::has_causal_reads_timeout, 100>(
        "causal_reads_timeout",
        "Maximum time that a causal read waits for a standby to replay the required WAL before it "
        "is sent to the primary; 0 disables waiting. With auto, a read waits up to 100ms, but only "
        "if the primary has no weight or causal_reads is cluster, or for the snapshot of a "
        "REPEATABLE READ transaction. With load_balance_driver_transactions, it also waits for a "
        "standby that lags by less than causal_reads_poll.")
        .range(0, 3600000)
        .at_reload()
        .ours(),
    row<&settings::repair_bytes_max>(
        "repair_bytes_max", "64kB",
        "Maximum size of a request that is retried on the primary after a standby rejects or "
        "cancels it because of recovery; 0 disables the retry.")
        .in(unit::bytes)
        .range(0, 16777216)
        .at_reload()
        .ours(),
    row<&settings::repair_memory_size>(
        "repair_memory_size", "1000",

        "Maximum number of statements that are remembered as writes after a standby rejected "
        "them. If this or repair_bytes_max is 0, a rejection that reaches the client keeps its "
        "SQLSTATE instead of 40001.")
        .range(0, 1000000)
        .at_reload()
        .ours(),
    row<&settings::repair_memory_expire>("repair_memory_expire", "1h",
                                         "How long a statement is remembered as a write after a "
                                         "standby rejected it; 0 means indefinitely.")
        .at_reload()
        .ours(),
    row<&settings::defer_begin>(
        "defer_begin", "on",

        "Answers BEGIN at once and sends it to the primary with the first statement that needs "
        "the primary, starting with the fourth transaction of a session (with "
        "load_balance_driver_transactions, the first). BEGIN is not deferred "
        "with READ WRITE or SERIALIZABLE, in a pinned session, or with log_per_node_statement. A "
        "deferred BEGIN loses its comments.")
        .at_reload()
        .ours(),
    row<&settings::load_balance_after_set_config>(
        "load_balance_after_set_config", "off",
        "Load-balances the reads after SELECT set_config(), SET LOCAL and SET TRANSACTION "
        "ISOLATION LEVEL READ COMMITTED. If off, these statements count as writes, except that "
        "causal_reads exempts set_config() and SET LOCAL of the role, search_path or a custom "
        "setting.")
        .at_reload()
        .ours(),
    row<&settings::load_balance_read_write_transactions>(
        "load_balance_read_write_transactions", "on",
        "Lets standbys and the query cache serve reads in transactions that may write. If off, "
        "they serve only single statements and READ ONLY transactions.")
        .at_reload()
        .ours(),
    row<&settings::load_balance_driver_transactions>(
        "load_balance_driver_transactions", "off",
        "Load-balances the reads of a transaction also if BEGIN is sent in one batch with them, as "
        "pgjdbc does, or if their Sync comes late. With causal_reads, savepoints no longer keep a "
        "transaction's reads on the primary, nor do settings if it is READ ONLY. A transaction "
        "fails with SQLSTATE 40001 if it uses a table again that was emptied, replaced or altered "
        "since it read it on a standby.")
        .at_reload()
        .ours(),
    row<&settings::load_balance_repeatable_read>(
        "load_balance_repeatable_read", "off",
        "Runs a REPEATABLE READ READ ONLY transaction on one standby that has replayed all earlier "
        "writes. Requires "
        "causal_reads. VACUUM or DDL can cancel such a transaction with SQLSTATE 40001.")
        .at_reload()
        .ours(),
};

constexpr parameter native_replication_rows[] = {
    row<&settings::failover_if_affected_tuples_mismatch>(
        "failover_if_affected_tuples_mismatch", "off",
        "In the replicating modes, detaches the minority backends when the affected-row counts of "
        "a write differ between nodes.")
        .at_reload()
        .without_effect("it applies only to native replication, which pgtorii does not support: "
                        "use streaming_replication"),
    row<&settings::insert_lock>("insert_lock", "on",
                                "In the replicating modes, locks before an INSERT into a table "
                                "with a serial column so that all nodes assign the same value.")
        .at_reload()
        .without_effect("it applies only to native replication, which pgtorii does not support: "
                        "use streaming_replication"),
    row<&settings::lobj_lock_table>("lobj_lock_table", "",
                                    "Table locked while a large object is created so that every "
                                    "node assigns the same id; empty disables the rewrite.")
        .at_reload()
        .without_effect("it applies only to native replication, which pgtorii does not support: "
                        "use streaming_replication"),
    row<&settings::replicate_select>(
        "replicate_select", "off",
        "In the replicating modes, sends SELECT to every backend rather than to one.")
        .at_reload()
        .without_effect("it applies only to native replication, which pgtorii does not support: "
                        "use streaming_replication"),
    row<&settings::replication_stop_on_mismatch>(
        "replication_stop_on_mismatch", "off",
        "In the replicating modes, detaches the minority backends when reply message kinds differ "
        "between nodes, instead of only ending the session.")
        .at_reload()
        .without_effect("it applies only to native replication, which pgtorii does not support: "
                        "use streaming_replication"),
};

constexpr parameter streaming_replication_check_rows[] = {
    row<&settings::delay_threshold>("delay_threshold", "0",
                                    "Replication lag in WAL bytes above which a standby stops "
                                    "receiving reads; 0 disables the check.")
        .at_reload()
        .in(unit::bytes)
        .range(0, int64_max),
    row<&settings::delay_threshold_by_time>(
        "delay_threshold_by_time", "0",
        "Replication lag as time (replay_lag) above which a standby stops receiving reads; "
        "overrides delay_threshold when above 0.")
        .at_reload()
        .from("4.4"),
    row<&settings::log_standby_delay>("log_standby_delay", "if_over_threshold",
                                      "When the replication lag is logged.")
        .at_reload(),
    row<&settings::prefer_lower_delay_standby>(
        "prefer_lower_delay_standby", "off",
        "When the lag of the chosen standby exceeds the threshold, uses the standby with the least "
        "lag instead of the primary.")
        .at_reload(),
    row<&settings::replication_delay_source_cmd>(
        "replication_delay_source_cmd", "",
        "Shell command that prints the replication lag in milliseconds (one value per standby "
        "passed as host:port), used instead of the built-in queries.")
        .command()
        .at_reload()
        .from("master"),
    row<&settings::replication_delay_source_timeout>("replication_delay_source_timeout", "10",
                                                     "Time limit for replication_delay_source_cmd.")
        .at_reload()
        .plain_number()
        .range(1, 3600)
        .from("master"),
    row<&settings::sr_check_database>(
        "sr_check_database", "postgres",
        "Database for replication checks, which measure replication lag and detect the primary.")
        .at_reload(),
    row<&settings::sr_check_password>("sr_check_password", "",
                                      "Password for sr_check_user (plain, TEXT-, AES- or "
                                      "md5-prefixed); empty means look it up in pool_passwd.")
        .at_reload()
        .password(),
    row<&settings::sr_check_period>("sr_check_period", "10s",
                                    "Interval between replication checks; 0 disables them.")
        .at_reload(),
    row<&settings::sr_check_user>("sr_check_user", "",
                                  "User for replication checks, which measure replication lag and "
                                  "detect the primary; also used when sr_check_period is 0.")
        .at_reload(),
};

constexpr section routing_sections[] = {
    {"load balancing", load_balancing_rows},
    {"native replication", native_replication_rows},
    {"streaming replication check", streaming_replication_check_rows},
};

}  // namespace

std::span<const section> routing_parameters()
{
    return routing_sections;
}

}  // namespace pgtorii::config
