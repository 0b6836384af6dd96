#include "config/parameters/parameter_tables.hpp"
#include "config/parameters/row.hpp"

namespace pgtorii::config {
namespace {

constexpr parameter ssl_rows[] = {
    row<&settings::ssl>("ssl", "off", "Enables TLS both toward clients and toward backends."),
    row<&settings::ssl_ca_cert>(
        "ssl_ca_cert", "", "CA certificate file used to verify backend (and client) certificates.")
        .at_reload(),
    row<&settings::ssl_ca_cert_dir>(
        "ssl_ca_cert_dir", "", "Directory of CA certificates used to verify backend certificates.")
        .at_reload(),
    row<&settings::ssl_cert>("ssl_cert", "",
                             "Server certificate file for client TLS; relative paths start at the "
                             "directory of pgpool.conf.")
        .at_reload(),
    row<&settings::ssl_ciphers>("ssl_ciphers", "HIGH:MEDIUM:+3DES:!aNULL",
                                "OpenSSL cipher list for TLS 1.2 and older.")
        .at_reload(),
    row<&settings::ssl_crl_file>("ssl_crl_file", "", "Certificate revocation list file.")
        .at_reload(),
    row<&settings::ssl_dh_params_file>(
        "ssl_dh_params_file", "",
        "File with Diffie-Hellman parameters; built-in ones are used when empty or unusable.")
        .at_reload(),
    row<&settings::ssl_ecdh_curve>("ssl_ecdh_curve", "prime256v1",
                                   "Groups for ECDH key exchange, separated by colons. prime256v1 "
                                   "also allows X25519; P-256 allows only that curve.")
        .at_reload(),
    row<&settings::ssl_key>(
        "ssl_key", "",
        "Private key file for client TLS; relative paths start at the directory of pgpool.conf.")
        .at_reload(),
    row<&settings::ssl_passphrase_command>(
        "ssl_passphrase_command", "",
        "Shell command whose first output line is the key passphrase; %p is the prompt, %% a "
        "percent sign, other escapes are kept as they are.")
        .password()
        .at_reload(),
    row<&settings::ssl_prefer_server_ciphers>(
        "ssl_prefer_server_ciphers", "off",
        "Uses the server cipher order rather than the client order in the TLS handshake.")
        .at_reload(),
};

constexpr parameter query_cache_rows[] = {
    row<&settings::cache_safe_memqcache_table_list>(
        "cache_safe_memqcache_table_list", "",
        "Patterns of views and unlogged tables whose results may be cached.")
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
        "Path of the process id file; a relative path is taken from the directory of pgpool.conf."),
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
};

constexpr parameter pgtorii_rows[] = {
    row<&settings::auto_promote>(
        "auto_promote", "off",
        "Promotes a standby with SQL when the primary fails, and repoints the other standbys to "
        "it. failover_command and follow_primary_command, if set, replace these steps.")
        .at_reload()
        .ours(),
    row<&settings::failover_candidate>(
        "failover_candidate", "lsn",
        "Which standby is promoted: lsn chooses the one with the most WAL; main chooses the lowest "
        "node ID, as Pgpool-II does.")
        .at_reload()
        .ours(),
    row<&settings::cluster_manager>(
        "cluster_manager", "builtin",
        "What performs failover. builtin: pgtorii, with failover_command or auto_promote. patroni: "
        "Patroni, reached at patroni_urls. none: another cluster manager; pgtorii follows the "
        "primary that it promotes.")
        .at_reload()
        .ours(),
    row<&settings::patroni_urls>(
        "patroni_urls", "",
        "Addresses of Patroni's REST API, separated by commas, such as http://db1:8008. If empty, "
        "cluster_manager = patroni means none.")
        .at_reload()
        .ours(),
    row<&settings::patroni_user>(
        "patroni_user", "", "User of Patroni's REST API (restapi.authentication), for switchovers.")
        .at_reload()
        .ours(),
    row<&settings::patroni_password>("patroni_password", "", "Password of patroni_user.")
        .password()
        .at_reload()
        .ours(),
    row<&settings::patroni_ssl_ca_cert>(
        "patroni_ssl_ca_cert", "",
        "File of root certificates for https in patroni_urls. If empty, the system's are used.")
        .at_reload()
        .ours(),
    row<&settings::failover_max_lag>(
        "failover_max_lag", "-1",
        "Maximum known replication lag of a standby that is promoted automatically. -1 means 1MB "
        "with auto_promote, and no limit with a failover_command.")
        .in(unit::bytes)
        .range(-1, int64_max)
        .at_reload()
        .ours(),
    row<&settings::failover_synchronous_guard>(
        "failover_synchronous_guard", "auto",
        "Blocks a failover if too few synchronous standbys can be checked. auto means on with "
        "auto_promote or synchronous_mode; a failover_command is held back only if the candidate "
        "is known to lack confirmed WAL.")
        .at_reload()
        .ours(),
    row<&settings::synchronous_mode>(
        "synchronous_mode", "off",
        "Lets pgtorii manage synchronous_standby_names. Without a standby, on lets commits succeed "
        "and suspends automatic failover; strict lets commits wait.")
        .at_reload()
        .ours(),
    row<&settings::synchronous_node_count>("synchronous_node_count", "1",
                                           "Number of standbys that must confirm a commit with "
                                           "synchronous_mode, if that many are available.")
        .range(1, 127)
        .at_reload()
        .ours(),
    row<&settings::synchronize_slots>(
        "synchronize_slots", "on",
        "Keeps copies of the standbys' physical replication slots on the other standbys, so that a "
        "promoted server has the WAL that they need.")
        .at_reload()
        .ours(),
    row<&settings::health_check_write>("health_check_write", "off",
                                       "Tests the primary with a write that commits locally. An "
                                       "error or a timeout counts as a failed health check.")
        .at_reload()
        .ours(),
    row<&settings::failover_startup_grace>("failover_startup_grace", "30s",
                                           "Time after startup during which auto_promote does not "
                                           "replace a primary that has not responded yet.")
        .range(0, 86400)
        .at_reload()
        .ours(),
    slot<&settings::backends, &backend::backend_failover_priority>(
        "backend_failover_priority", "1",
        "Among standbys with the same WAL, a failover promotes the one with the highest priority; "
        "0 means that this node is never promoted automatically.")
        .range(0, 1000000)
        .ours(),
    row<&settings::restart_command>(
        "restart_command", "",
        "Shell command that restarts node %d; takes the failover placeholders. If it is set, a "
        "switchover restarts the old primary as a standby of the new one.")
        .at_reload()
        .ours(),
    row<&settings::fence_command>(
        "fence_command", "",
        "Shell command that fences a failed primary, so that it accepts no more writes; takes the "
        "failover placeholders. No standby is promoted until it exits with status 0.")
        .at_reload()
        .ours(),
    row<&settings::failover_hold_timeout>("failover_hold_timeout", "30s",
                                          "Maximum time that a client waits for a primary, while "
                                          "there is none or a switchover is in progress.")
        .range(1, 3600)
        .at_reload()
        .ours(),
    row<&settings::ssl_min_protocol_version>(
        "ssl_min_protocol_version", "TLSv1.2",
        "Minimum TLS protocol version for client and server connections.")
        .at_reload()
        .ours(),
    row<&settings::backend_ssl_mode>(
        "backend_ssl_mode", "auto",
        "TLS mode of server connections. disable, prefer, require, verify-ca and verify-full work "
        "as in libpq's sslmode, except that a failed handshake never falls back to an unencrypted "
        "connection. auto means prefer if ssl is on, and disable otherwise.")
        .at_reload()
        .ours(),
    row<&settings::backend_ssl_ca_cert>(
        "backend_ssl_ca_cert", "",
        "CA certificate file for verifying servers; overrides ssl_ca_cert and ssl_ca_cert_dir. The "
        "value system uses the system's trusted CAs. If a CA is set, servers are verified in every "
        "mode.")
        .at_reload()
        .ours(),
    row<&settings::backend_ssl_crl_file>("backend_ssl_crl_file", "",
                                         "Certificate revocation list file for servers.")
        .at_reload()
        .ours(),
    row<&settings::backend_ssl_cert>(
        "backend_ssl_cert", "",
        "Client certificate file that is presented to servers that request one.")
        .at_reload()
        .ours(),
    row<&settings::backend_ssl_key>("backend_ssl_key", "", "Private key file of backend_ssl_cert.")
        .at_reload()
        .ours(),
    row<&settings::wd_ssl>(
        "wd_ssl", "off",
        "Uses TLS between watchdog nodes. Each node presents ssl_cert, which must be signed by "
        "ssl_ca_cert and issued for the node's hostname. Must be the same on all watchdog nodes.")
        .ours(),
    row<&settings::worker_threads>("worker_threads", "0",
                                   "Number of threads that serve clients; 0 starts one per CPU "
                                   "core, within the CPU limit of the container or service.")
        .range(0, 1024)
        .ours(),
    row<&settings::query_wait_timeout>("query_wait_timeout", "2min",
                                       "Maximum time that a client waits for a server connection "
                                       "when all are in use; 0 disables the timeout.")
        .at_reload()
        .ours(),
    row<&settings::analyze_bytes_max>("analyze_bytes_max", "64kB",
                                      "Maximum length of a statement that can be load balanced or "
                                      "cached. Longer statements are sent to the primary.")
        .in(unit::bytes)
        .range(1024, 16777216)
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
    row<&settings::user_client_limit_list>(
        "user_client_limit_list", "",
        "Per-user limits on client connections, as user:number. The name * applies to each user "
        "that is not listed. Further clients are refused.")
        .pairs_with_counts()
        .at_reload()
        .ours(),
    row<&settings::database_client_limit_list>(
        "database_client_limit_list", "",
        "Per-database limits on client connections, as database:number. The name * applies to each "
        "database that is not listed. Further clients are refused.")
        .pairs_with_counts()
        .at_reload()
        .ours(),
    row<&settings::max_client_connections>(
        "max_client_connections", "0",
        "Maximum number of client connections. Further clients are refused, but cancel requests "
        "are still accepted. With 0, only the system's open file limit applies.")
        .at_reload()
        .ours(),
    row<&settings::load_balance_policy>(
        "load_balance_policy", "weighted",
        "Chooses the node for reads by weight (weighted), or for each transaction as the one of "
        "two nodes that runs fewer requests for its weight (least_busy).")
        .at_reload()
        .ours(),
    row<&settings::causal_reads>(
        "causal_reads", "off",
        "Makes reads see earlier writes of the same session (session), of all sessions of this "
        "process (global), or of any client of the primary (cluster, at the cost of a round trip "
        "to it). A standby serves a read only after it has replayed those writes.")
        .at_reload()
        .ours(),
    row<&settings::causal_reads_by_table>("causal_reads_by_table", "off",
                                          "Makes a causal read depend only on the writes to the "
                                          "tables that it reads. If off, it depends on all writes.")
        .at_reload()
        .ours(),
    row<&settings::causal_reads_poll>(
        "causal_reads_poll", "10ms",
        "Interval at which servers are polled for their LSN while a causal read needs it.")
        .range(1, 10000)
        .at_reload()
        .ours(),
    row<&settings::causal_reads_timeout>(
        "causal_reads_timeout", "100ms",
        "Maximum time that a causal read waits for a standby to replay the required WAL before it "
        "is sent to the primary; 0 disables waiting. Unless the file sets this parameter, reads "
        "wait only if the primary has no weight or causal_reads is cluster.")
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
        "Maximum number of statements that are remembered as writes after a standby rejected them.")
        .range(0, 1000000)
        .at_reload()
        .ours(),
    row<&settings::repair_memory_expire>("repair_memory_expire", "1h",
                                         "How long a statement is remembered as a write after a "
                                         "standby rejected it; 0 means indefinitely.")
        .at_reload()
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
    row<&settings::memqcache_memcached_authkey>(
        "memqcache_memcached_authkey", "",
        "Secret that signs results in memcached; must be the same on all pgtorii instances that "
        "share results. If empty, results are not shared.")
        .password()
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
        "server process. auto: the session ID if pool_mode shares connections, otherwise the ID of "
        "the server process.")
        .at_reload()
        .ours(),
    row<&settings::allow_empty_custom_settings>(
        "allow_empty_custom_settings", "off",
        "Lets a session use a server connection on which another session has defined a custom "
        "setting. The setting then reads as an empty string instead of NULL, as with PgBouncer. If "
        "off, such a connection is replaced.")
        .at_reload()
        .ours(),
    row<&settings::defer_begin>(
        "defer_begin", "on",
        "Answers BEGIN at once and sends it to the primary with the first statement that needs the "
        "primary, starting with the fourth transaction of a session.")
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
    row<&settings::resolve_commits>(
        "resolve_commits", "off",
        "If the answer to a commit is lost, finds out on the next primary whether the transaction "
        "was committed. Adds a statement and a WAL record to each transaction that writes.")
        .at_reload()
        .ours(),
    row<&settings::query_wait_queue_max>("query_wait_queue_max", "0",
                                         "Maximum number of clients that wait for a server "
                                         "connection; beyond it, the newest client of "
                                         "the longest queue is refused. 0 means no limit.")
        .range(0, 1'000'000)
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
    row<&settings::message_size_max>(
        "message_size_max", "1GB",
        "Maximum size of a client message; a client that exceeds it is disconnected. Before "
        "authentication, PostgreSQL's limits apply: 10000 bytes for the startup packet, 64 kB for "
        "a password.")
        .in(unit::bytes)
        .range(10000, 1073741824)
        .at_reload()
        .ours(),
    row<&settings::prepared_statement_size_max>(
        "prepared_statement_size_max", "1GB",
        "Maximum memory for the prepared statements of all clients. Above it, a client that uses "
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
    row<&settings::shutdown_timeout>(
        "shutdown_timeout", "5s",
        "How long open transactions may continue after SIGINT, which stops the systemd service and "
        "the container. 0 terminates them immediately.")
        .range(0, 3600)
        .at_reload()
        .ours(),
    row<&settings::allowed_database_list>("allowed_database_list", "",
                                          "Comma-separated database names, including aliases, that "
                                          "clients may connect to. If empty, all are allowed.")
        .at_reload()
        .ours(),
    row<&settings::denied_database_list>(
        "denied_database_list", "",
        "Database names that clients may not connect to; overrides allowed_database_list.")
        .at_reload()
        .ours(),
    row<&settings::database_alias_list>(
        "database_alias_list", "",
        "Database aliases, as alias:database. * on the left matches every other name; * on the "
        "right means the requested name.")
        .pairs()
        .at_reload()
        .ours(),
    row<&settings::server_user_list>(
        "server_user_list", "",
        "User as which all clients of a database name connect to the servers, as name:user. * on "
        "the left matches every other name; * on the right means the client's own user.")
        .pairs()
        .at_reload()
        .ours(),
    row<&settings::application_name_add_host>(
        "application_name_add_host", "off",
        "Appends the client's address and port to the application_name of its startup packet.")
        .at_reload()
        .ours(),
    row<&settings::tcp_keepalives_idle>(
        "tcp_keepalives_idle", "0",
        "Idle time of a client or server connection before a TCP keepalive is sent; 0 is the "
        "system's default.")
        .range(0, 32767)
        .ours(),
    row<&settings::tcp_keepalives_interval>(
        "tcp_keepalives_interval", "0",
        "Time between unanswered TCP keepalives; 0 is the system's default.")
        .range(0, 32767)
        .ours(),
    row<&settings::tcp_keepalives_count>(
        "tcp_keepalives_count", "0",
        "Number of unanswered TCP keepalives after which a connection is considered dead; 0 is the "
        "system's default.")
        .range(0, 127)
        .ours(),
    row<&settings::tcp_user_timeout>(
        "tcp_user_timeout", "0",
        "How long transmitted data may remain unacknowledged before a client or server connection "
        "is closed; 0 is the system's default.")
        .ours(),
    row<&settings::auth_query>(
        "auth_query", "",
        "Query that returns the name and stored password (pg_authid.rolpassword) of the user $1, "
        "for users that are not in pool_passwd. If empty, only pool_passwd is used.")
        .at_reload()
        .ours(),
    row<&settings::auth_user>("auth_user", "",
                              "User that runs auth_query and looks up the roles named in "
                              "pool_hba.conf. If empty, the user that checks node 0 is used.")
        .at_reload()
        .ours(),
    row<&settings::auth_password>("auth_password", "", "Password of auth_user.")
        .password()
        .at_reload()
        .ours(),
    row<&settings::auth_dbname>("auth_dbname", "postgres", "Database that auth_user connects to.")
        .at_reload()
        .ours(),
    row<&settings::auth_query_node>("auth_query_node", "-1",
                                    "Node that auth_query runs on; -1 means the primary.")
        .range(-1, 127)
        .at_reload()
        .ours(),
    row<&settings::auth_cache_expire>(
        "auth_cache_expire", "1min",
        "How long a server's acceptance of a login is cached, and how long a result of auth_query "
        "is used while the primary does not answer.")
        .at_reload()
        .ours(),
    row<&settings::role_check_period>(
        "role_check_period", "1s",
        "Interval between the checks that end the sessions of locked-out users; 0 disables them.")
        .at_reload()
        .ours(),
    row<&settings::clear_text_requires_ssl>(
        "clear_text_requires_ssl", "off",
        "Restricts allow_clear_text_frontend_auth to clients that use TLS. The authentication of "
        "other clients is passed through.")
        .at_reload()
        .ours(),
    row<&settings::auth_delay>(
        "auth_delay", "100ms",
        "Delay before a failed password authentication is reported to the client.")
        .range(0, 60000)
        .at_reload()
        .ours(),
    row<&settings::login_count_max>(
        "login_count_max", "5000",
        "Number of logins that may wait for a response from their client. When it is exceeded, "
        "stalled logins are closed. With 0, it is about half of the client limit.")
        .range(0, 1'000'000)
        .at_reload()
        .ours(),
    row<&settings::pcp_client_version>(
        "pcp_client_version", "4.7",
        "Pgpool-II version of the pcp_* programs in use. Version 4.3 (Debian 12) and later "
        "versions expect different response formats.")
        .at_reload()
        .ours(),
    row<&settings::rest_listen_addresses>("rest_listen_addresses", "localhost",
                                          "Host names or addresses on which the status page, REST "
                                          "API and metrics are served; * is all interfaces.")
        .ours(),
    row<&settings::rest_port>("rest_port", "9990",
                              "TCP port of the status page, REST API and metrics; 0 disables them.")
        .range(0, 65535)
        .ours(),
    row<&settings::rest_ssl>("rest_ssl", "off",
                             "Serves the status page, REST API and metrics over HTTPS, with the "
                             "certificate of ssl_cert. Requires ssl.")
        .ours(),
    row<&settings::rest_open_metrics>("rest_open_metrics", "on",
                                      "Serves /metrics without authentication, except for the "
                                      "metrics of pools, which name users.")
        .at_reload()
        .ours(),
    row<&settings::wd_terminate_lost_connections>(
        "wd_terminate_lost_connections", "off",
        "Terminate all server sessions from the host of a watchdog node when that host is lost.")
        .at_reload()
        .ours(),
    row<&settings::pcp_rejoin_user>(
        "pcp_rejoin_user", "",
        "User in pcp.conf that may make only the requests of pgtorii rejoin, and none by REST.")
        .at_reload()
        .ours(),
    row<&settings::rest_read_token>(
        "rest_read_token", "",
        "Bearer token for read-only access to the REST API. Users in pcp.conf have full access.")
        .password()
        .at_reload()
        .ours(),
    row<&settings::rest_act_token>(
        "rest_act_token", "", "Bearer token for full access to the REST API, including actions.")
        .password()
        .at_reload()
        .ours(),
    row<&settings::console_database>(
        "console_database", "",
        "Database name of the PgBouncer-compatible admin console; PgBouncer uses the name "
        "pgbouncer. If empty, the console is disabled.")
        .at_reload()
        .ours(),
    row<&settings::admin_users>("admin_users", "",
                                "Comma-separated users that may run all commands in the admin "
                                "console and see the statements of other users.")
        .at_reload()
        .ours(),
    row<&settings::stats_users>(
        "stats_users", "",
        "Comma-separated users that may run read-only commands in the admin console.")
        .at_reload()
        .ours(),
    row<&settings::log_format>("log_format", "text",
                               "Format of log entries. text: lines in Pgpool-II's format. json: "
                               "one JSON object per line, with the keys of PostgreSQL's jsonlog.")
        .at_reload()
        .ours(),
    row<&settings::log_min_duration_statement>(
        "log_min_duration_statement", "-1",
        "Logs each completed statement that took at least this long, including the wait for a "
        "server connection. 0 logs all statements; -1 disables.")
        .range(-1, int_max)
        .in_session()
        .ours(),
    row<&settings::query_stats_size>(
        "query_stats_size", "4MB",
        "Memory of each worker thread for the statistics of SHOW POOL_QUERIES, which take about "
        "1.3 kB for each statement, user and database. 0 disables them.")
        .in(unit::bytes)
        .at_reload()
        .ours(),
    row<&settings::backend_discovery>(
        "backend_discovery", "off",
        "Source of the list of standbys. dns: the addresses of backend_discovery_hostname. "
        "patroni: the members at patroni_urls. query: the rows of backend_discovery_query.")
        .at_reload()
        .ours(),
    row<&settings::backend_discovery_hostname>(
        "backend_discovery_hostname", "",
        "Host name that resolves to the addresses of all standbys, such as a headless Service.")
        .at_reload()
        .ours(),
    row<&settings::backend_discovery_port>(
        "backend_discovery_port", "5432",
        "Port of the discovered servers, if the source reports none.")
        .range(1, 65535)
        .at_reload()
        .ours(),
    row<&settings::backend_discovery_query>("backend_discovery_query", "",
                                            "Query that returns a row for each standby.")
        .at_reload()
        .ours(),
    row<&settings::backend_discovery_period>("backend_discovery_period", "5s",
                                             "Milliseconds between reads of the list of standbys.")
        .range(100, 3600000)
        .at_reload()
        .ours(),
    row<&settings::backend_discovery_weight>("backend_discovery_weight", "1",
                                             "Load balance weight of each discovered standby.")
        .range(0, 100000000)
        .at_reload()
        .ours(),
    row<&settings::backend_discovery_ssl_name>(
        "backend_discovery_ssl_name", "",
        "Name that verify-full requires in the certificates of discovered servers.")
        .at_reload()
        .ours(),
    row<&settings::peer_hosts>(
        "peer_hosts", "",
        "Other pgtorii instances, as host or host:port, to which cancel requests for unknown "
        "sessions are forwarded. If empty, the watchdog nodes.")
        .at_reload()
        .ours(),
    row<&settings::proxy_protocol_networks>("proxy_protocol_networks", "",
                                            "Networks of load balancers, in CIDR notation, whose "
                                            "connections begin with a PROXY protocol header.")
        .at_reload()
        .ours(),
    row<&settings::server_password_command>(
        "server_password_command", "",
        "Shell command that prints the password for a server connection, such as an IAM token.")
        .password()
        .at_reload()
        .ours(),
    row<&settings::server_password_user_list>(
        "server_password_user_list", "",
        "Server users whose passwords come from server_password_command. If empty, all.")
        .at_reload()
        .ours(),
    row<&settings::server_password_lifetime>(
        "server_password_lifetime", "10min",
        "Lifetime of a password from server_password_command, if the command prints none.")
        .range(1, 86400)
        .at_reload()
        .ours(),
    row<&settings::secret_check_period>("secret_check_period", "0",
                                        "Interval at which certificates and password files are "
                                        "checked for changes; 0 reads them only at a reload.")
        .range(0, 86400)
        .at_reload()
        .ours(),
    row<&settings::secret_refresh_command>(
        "secret_refresh_command", "",
        "Command that updates certificates and password files. It runs before each reload, and "
        "before each check for changes.")
        .at_reload()
        .ours(),
};

constexpr section misc_sections[] = {
    {"ssl", ssl_rows},
    {"query cache", query_cache_rows},
    {"relation cache and misc", relation_cache_and_misc_rows},
    {"pgtorii", pgtorii_rows},
};

}  // namespace

std::span<const section> misc_parameters()
{
    return misc_sections;
}

}  // namespace pgtorii::config
