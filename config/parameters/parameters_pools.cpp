#include "config/parameters/parameter_tables.hpp"
#include "config/parameters/row.hpp"

namespace pgtorii::config {
namespace {

constexpr parameter pools_rows[] = {
    row<&settings::child_life_time>(
        "child_life_time", "5min",
        "Closes a server connection that has been unused this long, as connection_life_time "
        "does; the shorter of the two applies. 0 disables it."),
    row<&settings::child_max_connections>(
        "child_max_connections", "0",
        "Closes a server connection after this many client sessions have used it, which limits the "
        "memory growth of server processes; 0 disables it."),
    row<&settings::client_idle_limit>(
        "client_idle_limit", "0",

        "Disconnects a client idle this long since its last query; 0 disables it. It also "
        "applies in the middle of a message, but not during COPY FROM STDIN.")
        .in_session(),
    row<&settings::connection_cache>(
        "connection_cache", "on",
        "Keeps backend connections open after a client leaves so later clients with the same user "
        "and database can reuse them."),
    row<&settings::connection_life_time>("connection_life_time", "0",
                                         "Closes an idle server connection this long after its "
                                         "last use; with 0, only child_life_time applies."),
    row<&settings::max_pool>(
        "max_pool", "4",
        "Multiplied by num_init_children, the maximum number of open server connections.")
        .at_reload(),
    row<&settings::max_spare_children>(
        "max_spare_children", "10",
        "Upper bound of idle workers in dynamic process management; must exceed min_spare_children "
        "and not exceed num_init_children.")
        .at_reload()
        .range(1, int_max)
        .from("4.4")
        .without_effect(
            "one process serves all clients: worker_threads sets the number of threads"),
    row<&settings::min_spare_children>("min_spare_children", "5",
                                       "Lower bound of idle workers in dynamic process management.")
        .at_reload()
        .range(1, int_max)
        .from("4.4")
        .without_effect(
            "one process serves all clients: worker_threads sets the number of threads"),
    row<&settings::num_init_children>(
        "num_init_children", "32",

        "Maximum number of connections to each server for one user and database; multiplied by "
        "max_pool, for all of them. Further clients wait in a queue.")
        .at_reload()
        .range(1, int_max),
    row<&settings::process_management_mode>(
        "process_management_mode", "static",
        "Whether worker processes are all started up front or on demand.")
        .at_reload()
        .from("4.4")
        .without_effect(
            "one process serves all clients: worker_threads sets the number of threads"),
    row<&settings::process_management_strategy>(
        "process_management_strategy", "gentle",
        "How eagerly idle workers are removed in dynamic mode.")
        .at_reload()
        .from("4.4")
        .without_effect(
            "one process serves all clients: worker_threads sets the number of threads"),
    row<&settings::reserved_connections>(
        "reserved_connections", "0",
        "When above 0, clients beyond num_init_children minus this number are refused with an "
        "error instead of queued, in every pool_mode."),
    row<&settings::reset_query_list>("reset_query_list", "ABORT;DISCARD ALL",
                                     "Statements sent to a backend to clean up a session before "
                                     "the connection returns to the pool.")
        .at_reload()
        .separated_by(';'),
    row<&settings::query_wait_timeout>("query_wait_timeout", "2min",
                                       "Maximum time that a client waits for a server connection "
                                       "when all are in use; 0 disables the timeout.")
        .at_reload()
        .ours(),
    row<&settings::pool_mode>(
        "pool_mode", "session",
        "When a session releases its server connections: when it ends (session), after each "
        "transaction (transaction), or after each statement (statement; BEGIN is rejected). Its "
        "settings and prepared statements are replayed on its next connection.")
        .at_reload()
        .ours(),
    row<&settings::user_pool_mode_list>(
        "user_pool_mode_list", "",
        "Per-user pool modes, as user:mode; overrides database_pool_mode_list and pool_mode.")
        .pairs_with(word_lists::pool_modes)
        .at_reload()
        .ours(),
    row<&settings::database_pool_mode_list>(
        "database_pool_mode_list", "",
        "Per-database pool modes, as database:mode; overrides pool_mode.")
        .pairs_with(word_lists::pool_modes)
        .at_reload()
        .ours(),
    row<&settings::pin_unknown_functions>(
        "pin_unknown_functions", "audit",
        "What happens after a session calls a user-defined function that might change session "
        "state. audit: a session state check runs on the server. pin: the session is pinned to its "
        "server connection. trust: the function is assumed to change no setting.")
        .at_reload()
        .ours(),
    row<&settings::defer_state_check>(
        "defer_state_check", "off",
        "Limits a session that keeps running code with unknown effects on the primary to one "
        "session state check a second. The check runs sooner if another client, a read or a "
        "switchover needs its result. Until then, the session keeps its server connection, and "
        "ends if that is lost.")
        .at_reload()
        .ours(),
    row<&settings::pin_sequence_numbers>(
        "pin_sequence_numbers", "off",
        "In transaction or statement pooling, pins a session that has obtained a sequence value, "
        "so that currval() and lastval() work in later transactions. If off, the connection is "
        "kept only briefly, and only for users and databases that have needed this before.")
        .at_reload()
        .ours(),
    row<&settings::backend_pid_source>(
        "backend_pid_source", "auto",

        "What SELECT pg_backend_pid() returns. session: the session ID. server: the ID of the "
        "server process. auto: the session ID if pool_mode shares connections, otherwise the ID "
        "of the server process. In a condition or an expression, the function always returns the "
        "ID of the server process; with auto, also if the query has other columns or clauses. "
        "With auto and peer_hosts, standbys return the session ID in session pooling too.")
        .at_reload()
        .ours(),
    row<&settings::allow_empty_custom_settings>(
        "allow_empty_custom_settings", "off",
        "Lets a session use a server connection on which another session has defined a custom "
        "setting. The setting then reads as an empty string instead of NULL, as with PgBouncer. If "
        "off, such a connection is replaced.")
        .at_reload()
        .ours(),
    row<&settings::query_wait_queue_max>("query_wait_queue_max", "0",
                                         "Maximum number of clients that wait for a server "
                                         "connection; beyond it, the newest client of "
                                         "the longest queue is refused. 0 means no limit.")
        .range(0, 1'000'000)
        .at_reload()
        .ours(),
    row<&settings::server_fast_close>(
        "server_fast_close", "off",
        "In session pooling, disconnects a client after its current transaction if RECONNECT or a "
        "reload has replaced its server connection.")
        .at_reload()
        .ours(),
    row<&settings::min_pool_size>(
        "min_pool_size", "0",
        "Number of connections to each server that are opened in advance and kept open while idle, "
        "for each user and database that was in use in the last five minutes.")
        .range(0, 10'000)
        .at_reload()
        .ours(),
    row<&settings::user_connection_limit_list>(
        "user_connection_limit_list", "",
        "Per-user limits on connections to each server, as user:number. Further sessions wait.")
        .pairs_with_counts()
        .at_reload()
        .ours(),
    row<&settings::database_connection_limit_list>(
        "database_connection_limit_list", "",
        "Per-database limits on connections to each server, as database:number. Further sessions "
        "wait.")
        .pairs_with_counts()
        .at_reload()
        .ours(),
    row<&settings::node_connection_limit_list>(
        "node_connection_limit_list", "",
        "Per-node limits on server connections, as node ID:number. When a standby is at its limit, "
        "reads go to another node; when the primary is, sessions wait. Two of the primary's "
        "connections are reserved for catalog lookups.")
        .pairs_with_counts()
        .at_reload()
        .ours(),
    row<&settings::idle_in_transaction_timeout>(
        "idle_in_transaction_timeout", "0",
        "Disconnects a client that is idle this long inside a transaction, which is rolled back; 0 "
        "disables it.")
        .at_reload()
        .ours(),
    row<&settings::request_memory_max>(
        "request_memory_max", "0",
        "Memory for the buffered requests of all clients. Above it, long statements wait unread. 0 "
        "uses a quarter of the memory limit of the container or process, and at most 256MB.")
        .in(unit::bytes)
        .range(0, 1099511627776)
        .at_reload()
        .ours(),
    row<&settings::prepared_statement_memory_max>(
        "prepared_statement_memory_max", "0",
        "Like prepared_statement_size_max, but counts all memory of a statement, which is about "
        "2kB for a short one. 0 disables the limit.")
        .in(unit::bytes)
        .range(0, 1099511627776)
        .at_reload()
        .ours(),
    row<&settings::prepared_statement_size_max>(
        "prepared_statement_size_max", "1GB",
        "Maximum size of the texts of all clients' prepared statements, with 400 bytes added for "
        "each. Above it, a client that uses "
        "more than 1% of this amount is disconnected when it prepares another statement.")
        .in(unit::bytes)
        .range(1048576, 1099511627776)
        .at_reload()
        .ours(),
    row<&settings::server_lifetime>(
        "server_lifetime", "0",
        "Closes a server connection of this age as soon as no session uses it. Each connection's "
        "lifetime is shortened by up to 10%, so that they do not all close at once. 0 disables it.")
        .at_reload()
        .ours(),
    row<&settings::query_timeout>(
        "query_timeout", "0",
        "Cancels a request that has run on a server for this long, and disconnects its client. It "
        "is checked once a second. 0 disables it.")
        .at_reload()
        .ours(),
    row<&settings::transaction_timeout>(
        "transaction_timeout", "0",
        "Disconnects a client whose transaction, even that of a single statement, has lasted this "
        "long. It is checked once a second. 0 disables it.")
        .at_reload()
        .ours(),
};

constexpr parameter definitions_rows[] = {
    slot<&settings::database_definitions, &database_slot::definition>(
        "database_definition", "",
        "A database name that has its own servers and pools, as key=value pairs such as name=shop "
        "host=db1 pool_size=10. Its clients never reach a backend.")
        .command()
        .ours(),
    slot<&settings::user_definitions, &user_slot::definition>(
        "user_definition", "",
        "Pool sizes and timeouts of a user for the names in database_definition, as key=value "
        "pairs such as name=alice pool_size=5.")
        .command()
        .ours(),
    row<&settings::default_pool_size>(
        "default_pool_size", "20",
        "Maximum number of server connections for each defined name and user; 0 means no limit.")
        .at_reload()
        .ours(),
    row<&settings::reserve_pool_size>(
        "reserve_pool_size", "0",
        "Number of further server connections that such a pool opens for clients that have waited "
        "for reserve_pool_timeout.")
        .at_reload()
        .ours(),
    row<&settings::reserve_pool_timeout>(
        "reserve_pool_timeout", "5s",
        "Time for which a client waits before reserve_pool_size applies; 0 disables the reserve.")
        .at_reload()
        .ours(),
    row<&settings::max_db_connections>(
        "max_db_connections", "0",
        "Maximum number of server connections for each defined name; 0 means no limit.")
        .at_reload()
        .ours(),
    row<&settings::max_user_connections>(
        "max_user_connections", "0",
        "Maximum number of server connections of each user for all defined names together; 0 means "
        "no limit.")
        .at_reload()
        .ours(),
    row<&settings::ignore_startup_parameters>(
        "ignore_startup_parameters", "",
        "Startup parameters that are removed from the logins to defined names.")
        .at_reload()
        .ours(),
};

constexpr section pools_sections[] = {
    {"pools", pools_rows},
    {"database names with their own servers", definitions_rows},
};

}  // namespace

std::span<const section> pools_parameters()
{
    return pools_sections;
}

}  // namespace pgtorii::config
