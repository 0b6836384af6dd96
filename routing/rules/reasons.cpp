#include "core/base/always_assert.hpp"
#include "routing/rules/decision.hpp"

#include <array>
#include <cstddef>

namespace pgtorii::routing {

namespace {

struct reason_row {
    reason why;
    std::string_view name;
    std::string_view text;
    /// After a change, copy the output of pgtorii --print-manual=reasons.md to
    /// docs/troubleshooting.md.
    std::string_view remedy = "None. Only the primary can run such a statement.";
};

constexpr reason_row reason_rows[] = {
    {reason::read_balanced, "read_balanced", "a read that may be balanced",
     "Give each standby a backend_weightN above 0, and set user_redirect_preference_list = "
     "'.*:standby'. An entry in another redirect list overrides it."},
    {reason::load_balance_off, "load_balance_off", "load balancing is off",
     "Set load_balance_mode = on and backend_clustering_mode = streaming_replication, and restart "
     "pgtorii."},
    {reason::no_standby, "no_standby", "no standby is available",
     "Add a standby, or repair and attach those that are down. If standbys cancel queries, set "
     "hot_standby_feedback = on there."},
    {reason::text_rule, "text_rule", "the text does not start like a read",
     "Set allow_sql_comments = on. Queries that begin with /*NO LOAD BALANCE*/ are then balanced "
     "too."},
    {reason::statement_kind, "statement_kind", "statements of this kind go to the primary",
     "None. These are writes, settings and transaction commands."},
    {reason::unparsed, "unparsed", "the text could not be parsed",
     "If the statement is longer than analyze_bytes_max, raise that parameter."},
    {reason::multi_statement, "multi_statement", "several statements in one message",
     "Send each read by itself, not in one query or batch with other statements."},
    {reason::row_lock, "row_lock", "the query locks rows"},
    {reason::data_modifying_with, "data_modifying_with",
     "the query modifies data in a WITH clause"},
    {reason::writing_function, "writing_function", "the query calls a function that may write",
     "If the function only reads, declare it STABLE."},
    {reason::system_catalog, "system_catalog", "the query reads a system catalog"},
    {reason::temporary_table, "temporary_table", "the query reads a temporary table"},
    {reason::query_pattern, "query_pattern", "the text matches primary_routing_query_pattern_list",
     "Remove the pattern from primary_routing_query_pattern_list."},
    {reason::function_list, "function_list", "the query may write according to the function lists",
     "If the function only reads, add it to read_only_function_list, or remove it from "
     "write_function_list."},
    {reason::transaction_failed, "transaction_failed", "the transaction has failed"},
    {reason::transaction_written, "transaction_written", "the transaction has written",
     "Read before the first write, or in a separate transaction."},
    {reason::session_written, "session_written", "the session has written",
     "Set disable_load_balance_on_write = transaction, and causal_reads = global (or cluster) so "
     "that reads still see earlier writes."},
    {reason::transaction_isolation, "transaction_isolation",
     "the isolation level needs the primary",
     "Use READ COMMITTED if the application allows it; see also default_transaction_isolation on "
     "the servers. If the transaction only reads, REPEATABLE READ READ ONLY can use "
     "load_balance_repeatable_read."},
    {reason::transaction_not_shared, "transaction_not_shared",
     "the transaction stays on the primary because of how it began, or after SET TRANSACTION or "
     "RESET ALL",
     "Send BEGIN by itself, with all the modes of the transaction. Run RESET ALL outside "
     "transactions."},
    {reason::session_pinned, "session_pinned",
     "the session has state that only one server connection has",
     "Avoid temporary tables and other session state, or release it with DISCARD ALL."},
    {reason::replication_delay, "replication_delay",
     "the standby is lagging or excluded from load balancing",
     "Reduce the lag, or set prefer_lower_delay_standby = on to use another standby. A standby is "
     "also excluded if it rejects sr_check_user, is on another timeline, or has Patroni's tag "
     "noloadbalance."},
    {reason::catalog_unknown, "catalog_unknown",
     "the names in the query have not been looked up in the catalog",
     "Let the user read the system catalogs, or raise catalog_wait_timeout."},
    {reason::unlogged_table, "unlogged_table", "the query reads an unlogged table",
     "Run ALTER TABLE ... SET LOGGED, so that the table is replicated."},
    {reason::table_written, "table_written",
     "the query reads a table that was written recently or in the transaction",
     "Read the table before writing it. Instead of disable_load_balance_on_write = "
     "dml_adaptive_global, use dml_adaptive with causal_reads = global."},
    {reason::cold_start, "cold_start", "writes from before pgtorii started are not known yet",
     "None. This ends shortly after pgtorii has started."},
    {reason::transaction_ddl, "transaction_ddl", "the transaction has changed the schema",
     "Commit the DDL before reading."},
    {reason::prepared_unknown, "prepared_unknown",
     "the prepared statement is not known to the session"},
    {reason::not_replayed, "not_replayed", "no standby has replayed the earlier writes",
     "Reduce the lag, or let reads wait for a standby with causal_reads_timeout = 100ms or more. "
     "Unless causal_reads is cluster, set causal_reads_by_table = on, so that only writes to the "
     "tables of the query count."},
    {reason::portal_place, "portal_place", "a portal runs on the server where it was bound"},
    {reason::remembered_write, "remembered_write", "a standby has refused this statement before"},
    {reason::asks_of_server, "asks_of_server", "the query reads server-specific state"},
    {reason::cursor, "cursor", "the query calls a function that may leave a cursor open"},
    {reason::password_unknown, "password_unknown",
     "the session is neither pooled nor balanced, because pgtorii does not know its password",
     "Set up auth_query, or add the user to pool_passwd."},
    {reason::transaction_setting, "transaction_setting",
     "the transaction has changed a setting, which counts as a write",
     "For SET LOCAL and set_config(), set load_balance_after_set_config = on. Run any other SET "
     "before BEGIN, or declare the transaction READ ONLY and set load_balance_driver_transactions "
     "= on. "
     "Either parameter is safe only with causal_reads = global (or cluster)."},
    {reason::transaction_may_write, "transaction_may_write", "the transaction is not READ ONLY",
     "Set load_balance_read_write_transactions = on and causal_reads = global (or cluster), or "
     "declare the transaction READ ONLY."},
    {reason::transaction_time, "transaction_time",
     "the query may use the start time of its transaction",
     "Use statement_timestamp() instead of now() or CURRENT_DATE, or read outside a transaction."},
    {reason::transaction_batched, "transaction_batched",
     "BEGIN was sent in one batch with other statements, or the Sync came late",
     "Set load_balance_driver_transactions = on and causal_reads = global (or cluster). Without "
     "causal reads, a program that reads and then writes can lose updates while a standby lags."},
    {reason::transaction_savepoint, "transaction_savepoint", "the transaction has a savepoint",
     "Set load_balance_driver_transactions = on and causal_reads = global (or cluster)."},
    {reason::repeatable_read_only, "repeatable_read_only",
     "the transaction is REPEATABLE READ and READ ONLY",
     "Set load_balance_repeatable_read = on and causal_reads = global (or cluster), and "
     "hot_standby_feedback = on on the standbys. VACUUM or DDL can then cancel such a "
     "transaction."},
    {reason::snapshot_on_primary, "snapshot_on_primary",
     "the first query of the REPEATABLE READ transaction has run on the primary",
     "Find the reason for that query in SHOW POOL_QUERIES, and follow its remedy."},
    {reason::remembered_transaction, "remembered_transaction",
     "a REPEATABLE READ transaction that began with this query has needed the primary",
     "Move the statement that needed the primary, which the log names, out of the transaction. "
     "Then restart pgtorii."},
    {reason::local_command, "local_command", "answered by pgtorii itself", "None is needed."},
};

constexpr bool is_in_order()
{
    std::size_t expected = 0;
    for (const auto& row : reason_rows) {
        if (static_cast<std::size_t>(row.why) != expected++) return false;
    }
    return expected == static_cast<std::size_t>(reason::local_command) + 1;
}
static_assert(is_in_order(), "one row for each reason, in the order of the enumerators");

const reason_row& row_of(reason why)
{
    const auto index = static_cast<std::size_t>(why);
    always_assert(index < std::size(reason_rows));
    return reason_rows[index];
}

}  // namespace

std::string_view text_of(reason why)
{
    return row_of(why).text;
}

std::string_view primary_text_of(reason why)
{
    return why == reason::read_balanced ? "the session's load balance node is the primary"
                                        : text_of(why);
}

std::string_view remedy_of(reason why)
{
    return row_of(why).remedy;
}

std::string_view name_of(reason why)
{
    return row_of(why).name;
}

std::string_view name_of(target where)
{
    switch (where) {
    case target::primary: return "primary";
    case target::balanced: return "balanced";
    case target::local: return "local";
    }
    return "unknown";
}

}  // namespace pgtorii::routing
