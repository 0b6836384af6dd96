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
    row<&settings::ssl_ecdh_curve>(
        "ssl_ecdh_curve", "prime256v1",
        "Groups for ECDH key exchange, separated by colons; prime256v1 allows "
        "X25519 too (P-256 is that curve alone).")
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
        "Patterns of views and unlogged tables whose results may be cached nevertheless.")
        .at_reload(),
    row<&settings::cache_unsafe_memqcache_table_list>(
        "cache_unsafe_memqcache_table_list", "",
        "Patterns of tables whose results must never be cached; wins over the safe list.")
        .at_reload(),
    row<&settings::memory_cache_enabled>("memory_cache_enabled", "off",
                                         "Turns on the SELECT result cache."),
    row<&settings::memqcache_auto_cache_invalidation>(
        "memqcache_auto_cache_invalidation", "on",
        "Drops cached results automatically when a table that they depend on is modified.")
        .at_reload(),
    row<&settings::memqcache_cache_block_size>(
        "memqcache_cache_block_size", "1MB",
        "Block size of the shared-memory cache; one result must fit in one block.")
        .in(unit::bytes)
        .range(512, int_max)
        .without_effect("results are not stored in blocks: memqcache_maxcache limits their size"),
    row<&settings::memqcache_expire>("memqcache_expire", "0",
                                     "Lifetime of cached results; 0 keeps them until invalidated."),
    row<&settings::memqcache_max_num_cache>("memqcache_max_num_cache", "1000000",
                                            "The most results that the cache keeps in memory."),
    row<&settings::memqcache_maxcache>("memqcache_maxcache", "400kB",
                                       "Largest result that is cached.")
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
                                         "Size of the cache in memory.")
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
        .without_effect("sessions always share what the catalog has answered"),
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
                                  "Times num_init_children, so many names of each database are "
                                  "remembered with what the catalog says of them."),
    row<&settings::work_dir>("work_dir", "/var/log/postgresql",
                             "Directory for the pgpool_status file.")
        .from("4.7"),
};

constexpr parameter pgtorii_rows[] = {
    row<&settings::auto_promote>(
        "auto_promote", "off",
        "When the primary is lost, promotes a standby by SQL and leads the others to it; "
        "failover_command and follow_primary_command, where they are set, take its place.")
        .at_reload()
        .ours(),
    row<&settings::failover_candidate>(
        "failover_candidate", "lsn",
        "The standby that takes over: lsn is the one with the most WAL, main the one with the "
        "lowest id, as Pgpool-II has it.")
        .at_reload()
        .ours(),
    row<&settings::cluster_manager>(
        "cluster_manager", "builtin",
        "Who promotes servers: builtin is pgtorii, with failover_command or auto_promote; patroni "
        "is Patroni, which is asked at patroni_urls; none is any other manager, and pgtorii adopts "
        "the server that it promotes.")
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
    row<&settings::failover_max_lag>("failover_max_lag", "-1",
                                     "Most WAL that a standby may be known to lack and still be "
                                     "promoted automatically. -1 means "
                                     "1MB with auto_promote, and no limit with a failover_command.")
        .in(unit::bytes)
        .range(-1, int64_max)
        .at_reload()
        .ours(),
    row<&settings::failover_startup_grace>(
        "failover_startup_grace", "30s",
        "Time after the start of pgtorii during which auto_promote does not replace a primary that "
        "has not answered yet.")
        .range(0, 86400)
        .at_reload()
        .ours(),
    row<&settings::fence_command>(
        "fence_command", "",
        "Shell command that makes sure that a lost primary takes no more writes; takes the "
        "failover placeholders. Nobody is promoted before it has ended with exit code 0.")
        .at_reload()
        .ours(),
    row<&settings::failover_hold_timeout>(
        "failover_hold_timeout", "30s",
        "Longest wait of a client for a primary, while there is none or a switchover is under way.")
        .range(1, 3600)
        .at_reload()
        .ours(),
    row<&settings::ssl_min_protocol_version>(
        "ssl_min_protocol_version", "TLSv1.2",
        "The oldest version of TLS that is spoken, with clients and with servers.")
        .at_reload()
        .ours(),
    row<&settings::backend_ssl_mode>(
        "backend_ssl_mode", "auto",
        "TLS to servers: disable, prefer, require, verify-ca and verify-full are as in libpq's "
        "sslmode (but a handshake that fails is never followed by plain text); auto is prefer "
        "where ssl is on, and disable where it is off.")
        .at_reload()
        .ours(),
    row<&settings::backend_ssl_ca_cert>(
        "backend_ssl_ca_cert", "",
        "CA certificate file for servers, in place of ssl_ca_cert and ssl_ca_cert_dir; system: the "
        "authorities that this machine trusts. Where one is set, servers are verified in every "
        "mode.")
        .at_reload()
        .ours(),
    row<&settings::backend_ssl_crl_file>("backend_ssl_crl_file", "",
                                         "Certificate revocation list file for servers.")
        .at_reload()
        .ours(),
    row<&settings::backend_ssl_cert>("backend_ssl_cert", "",
                                     "Certificate file that is shown to servers which ask for one.")
        .at_reload()
        .ours(),
    row<&settings::backend_ssl_key>("backend_ssl_key", "", "Private key file of backend_ssl_cert.")
        .at_reload()
        .ours(),
    row<&settings::wd_ssl>(
        "wd_ssl", "off",
        "Members of the watchdog talk by TLS and show each other ssl_cert, which must be signed by "
        "ssl_ca_cert and made out to the member's hostname. The same on all members.")
        .ours(),
    row<&settings::worker_threads>(
        "worker_threads", "0", "Threads that serve clients; 0 makes one for each processor core.")
        .range(0, 1024)
        .ours(),
    row<&settings::query_wait_timeout>("query_wait_timeout", "2min",
                                       "Longest wait of a client for a server connection when all "
                                       "of them are in use; 0 waits without limit.")
        .at_reload()
        .ours(),
    row<&settings::analyze_bytes_max>(
        "analyze_bytes_max", "64kB",
        "A longer statement is not parsed: it goes to the primary as it is.")
        .in(unit::bytes)
        .range(1024, 16777216)
        .at_reload()
        .ours(),
    row<&settings::fact_cache_size>(
        "fact_cache_size", "8MB",
        "Memory of each thread for what it has learnt of statements by parsing them; half as much "
        "again holds what tells shared prepared statements apart.")
        .in(unit::bytes)
        .ours(),
    row<&settings::max_client_connections>("max_client_connections", "0",
                                           "Clients beyond this number are refused, but not their "
                                           "cancel requests; 0 leaves the limit to the open files "
                                           "that the system allows.")
        .at_reload()
        .ours(),
    row<&settings::causal_reads>(
        "causal_reads", "off",
        "Reads see what was written before: by the same session (session), or through this process "
        "(global). Standbys serve only what they have replayed.")
        .at_reload()
        .ours(),
    row<&settings::causal_reads_poll>(
        "causal_reads_poll", "10ms",
        "How often servers are asked for their WAL positions while a causal read needs them.")
        .range(1, 10000)
        .at_reload()
        .ours(),
    row<&settings::causal_reads_timeout>(
        "causal_reads_timeout", "100ms",
        "Longest wait of a causal read for a standby that has replayed what it must see; then the "
        "primary serves it. 0 does not wait.")
        .range(0, 3600000)
        .at_reload()
        .ours(),
    row<&settings::repair_bytes_max>(
        "repair_bytes_max", "64kB",
        "A read that a standby refuses because it writes (SQLSTATE 25006) is run again on the "
        "primary when its messages are not longer than this; 0 turns that off.")
        .in(unit::bytes)
        .range(0, 16777216)
        .at_reload()
        .ours(),
    row<&settings::repair_memory_size>(
        "repair_memory_size", "1000",
        "Statements that were found to write by a standby's refusal and are remembered as writes.")
        .range(0, 1000000)
        .at_reload()
        .ours(),
    row<&settings::repair_memory_expire>(
        "repair_memory_expire", "1h",
        "How long a statement is remembered as a write after a standby has refused it; 0 is for "
        "ever.")
        .at_reload()
        .ours(),
    row<&settings::catalog_wait_timeout>(
        "catalog_wait_timeout", "1s",
        "Longest wait of a statement for the catalog's answer about the names in it; then it goes "
        "to the primary.")
        .range(0, 60000)
        .at_reload()
        .ours(),
    row<&settings::catalog_check_interval>(
        "catalog_check_interval", "10s",
        "How often the primary is asked whether the catalog of a database in use has changed. DDL "
        "on a direct connection is noticed within twice this time.")
        .range(100, 86400000)
        .at_reload()
        .ours(),
    row<&settings::pool_mode>(
        "pool_mode", "session",
        "How long a session keeps its server connections: to its end (session), to the end of its "
        "transaction (transaction) or of its statement (statement; BEGIN is refused). What a "
        "session has set and prepared goes with it.")
        .at_reload()
        .ours(),
    row<&settings::user_pool_mode_list>(
        "user_pool_mode_list", "",
        "Pool modes of single users, as user:mode; before database_pool_mode_list and pool_mode.")
        .pairs_with(word_lists::pool_modes)
        .at_reload()
        .ours(),
    row<&settings::database_pool_mode_list>(
        "database_pool_mode_list", "",
        "Pool modes of single databases, as database:mode; before pool_mode.")
        .pairs_with(word_lists::pool_modes)
        .at_reload()
        .ours(),
    row<&settings::pin_unknown_functions>(
        "pin_unknown_functions", "audit",
        "After a session has run a function of users whose source does not show that it leaves "
        "nothing, the server is asked what it has left (audit), or the session keeps a shared "
        "connection (pin), or the function is trusted to change no setting (trust).")
        .at_reload()
        .ours(),
    row<&settings::memqcache_memcached_authkey>(
        "memqcache_memcached_authkey", "",
        "Secret by which results in memcached are signed: the same for all who share them. Empty: "
        "nobody shares them.")
        .password()
        .ours(),
    row<&settings::pin_sequence_numbers>(
        "pin_sequence_numbers", "off",
        "Where server connections are shared: a session that has taken numbers from a sequence "
        "keeps its connection, so that currval() and lastval() tell them in later transactions, "
        "too. off: only for users and databases where that was asked for before.")
        .at_reload()
        .ours(),
    row<&settings::query_wait_queue_max>(
        "query_wait_queue_max", "0",
        "The most clients that may wait for a server connection: one more is refused at once. 0: "
        "any number.")
        .range(0, 1'000'000)
        .at_reload()
        .ours(),
    row<&settings::min_pool_size>(
        "min_pool_size", "0",
        "So many connections to each server, of each user and database that is in use (or was in "
        "the last five minutes), are opened in advance and stay open while they are idle.")
        .range(0, 10'000)
        .at_reload()
        .ours(),
    row<&settings::user_connection_limit_list>(
        "user_connection_limit_list", "",
        "The most connections to a server for single users, as user:number; the sessions beyond "
        "wait.")
        .pairs_with_counts()
        .at_reload()
        .ours(),
    row<&settings::database_connection_limit_list>(
        "database_connection_limit_list", "",
        "The most connections to a server for single databases, as database:number; the sessions "
        "beyond wait.")
        .pairs_with_counts()
        .at_reload()
        .ours(),
    row<&settings::node_connection_limit_list>(
        "node_connection_limit_list", "",
        "The most connections to single servers, as node id:number. Reads go elsewhere when a "
        "standby has no more; for the primary, sessions wait. Of the primary's, two are kept for "
        "look-ups in the catalog.")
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
        "A client that announces a longer message is disconnected. Before it has logged in, "
        "PostgreSQL's own limits hold: 10000 bytes for the start-up, 64 kB for a password.")
        .in(unit::bytes)
        .range(10000, 1073741824)
        .at_reload()
        .ours(),
    row<&settings::prepared_statement_size_max>(
        "prepared_statement_size_max", "1GB",
        "What the prepared statements of all clients may take. Above it a client with much of "
        "that who prepares one more is disconnected.")
        .in(unit::bytes)
        .range(1048576, 1099511627776)
        .at_reload()
        .ours(),
    row<&settings::server_lifetime>(
        "server_lifetime", "0",
        "Closes a server connection of this age as soon as no session uses it. Each connection "
        "gets up to a tenth less, so that they don't all close at once. 0 disables it.")
        .at_reload()
        .ours(),
    row<&settings::shutdown_timeout>(
        "shutdown_timeout", "5s",
        "How long open transactions may go on after SIGINT, the signal of the service and the "
        "container. 0 ends them at once.")
        .range(0, 3600)
        .at_reload()
        .ours(),
    row<&settings::allowed_database_list>(
        "allowed_database_list", "",
        "The database names that clients may ask for, aliases included, comma separated. Empty: "
        "all.")
        .at_reload()
        .ours(),
    row<&settings::denied_database_list>(
        "denied_database_list", "",
        "Database names that clients may not ask for, whatever allowed_database_list says.")
        .at_reload()
        .ours(),
    row<&settings::database_alias_list>(
        "database_alias_list", "",
        "Other names for databases, as name:database. * on the left stands for every other name, "
        "and on the right for the name itself.")
        .pairs()
        .at_reload()
        .ours(),
    row<&settings::server_user_list>(
        "server_user_list", "",
        "The user that all clients of a database name are on the servers, as name:user. * on the "
        "left stands for every other name, and on the right for the client's own user.")
        .pairs()
        .at_reload()
        .ours(),
    row<&settings::application_name_add_host>(
        "application_name_add_host", "off",
        "Appends the client's address and port to the application_name of its login.")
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
        "Unanswered TCP keepalives after which a connection is lost; 0 is the system's default.")
        .range(0, 127)
        .ours(),
    row<&settings::tcp_user_timeout>(
        "tcp_user_timeout", "0",
        "How long sent data may stay unacknowledged before a client or server connection is lost; "
        "0 is the system's default.")
        .ours(),
    row<&settings::auth_query>(
        "auth_query", "",
        "Gives a user's name and stored password (pg_authid.rolpassword) for $1, for users whom "
        "pool_passwd doesn't know; empty: only pool_passwd counts.")
        .at_reload()
        .ours(),
    row<&settings::auth_user>(
        "auth_user", "",
        "Who runs auth_query and looks up the roles that pool_hba.conf names; empty: who runs the "
        "checks of the servers.")
        .at_reload()
        .ours(),
    row<&settings::auth_password>("auth_password", "", "The password of auth_user.")
        .password()
        .at_reload()
        .ours(),
    row<&settings::auth_dbname>("auth_dbname", "postgres", "The database of auth_user.")
        .at_reload()
        .ours(),
    row<&settings::auth_query_node>("auth_query_node", "-1",
                                    "The node that auth_query runs on; -1: the primary.")
        .range(-1, 127)
        .at_reload()
        .ours(),
    row<&settings::auth_cache_expire>(
        "auth_cache_expire", "1min",
        "How long an answer of a server about a user counts: of auth_query, or that it has let him "
        "in by his password.")
        .at_reload()
        .ours(),
    row<&settings::auth_delay>("auth_delay", "100ms",
                               "A client whose password was wrong waits so long for the answer.")
        .range(0, 60000)
        .at_reload()
        .ours(),
    row<&settings::login_count_max>("login_count_max", "5000",
                                    "The most clients that may be logging in at a time: with one "
                                    "more, the one that began first "
                                    "is disconnected. 0: any number.")
        .range(0, 1'000'000)
        .at_reload()
        .ours(),
    row<&settings::pcp_client_version>(
        "pcp_client_version", "4.7",
        "The version of Pgpool-II whose pcp_* programs ask for node information: no answer suits "
        "both 4.3 (of Debian 12) and later ones.")
        .at_reload()
        .ours(),
    row<&settings::rest_listen_addresses>(
        "rest_listen_addresses", "localhost",
        "Host names or addresses on which the status page, REST and metrics are served; * is all.")
        .ours(),
    row<&settings::rest_port>("rest_port", "9990",
                              "TCP port of the status page, REST and metrics. 0: there is none.")
        .range(0, 65535)
        .ours(),
    row<&settings::rest_ssl>("rest_ssl", "off",
                             "Serves them by HTTPS, with the certificate of ssl_cert. Needs ssl.")
        .ours(),
    row<&settings::rest_open_metrics>("rest_open_metrics", "on",
                                      "/metrics is answered without credentials.")
        .at_reload()
        .ours(),
    row<&settings::rest_read_token>(
        "rest_read_token", "",
        "Who sends it as a bearer token may read by REST. Users of pcp.conf may read and act.")
        .password()
        .at_reload()
        .ours(),
    row<&settings::rest_act_token>("rest_act_token", "",
                                   "Who sends it as a bearer token may read and act by REST.")
        .password()
        .at_reload()
        .ours(),
    row<&settings::console_database>(
        "console_database", "",
        "Who connects to a database of this name gets PgBouncer's console, as with pgbouncer "
        "there. Empty: there is none.")
        .at_reload()
        .ours(),
    row<&settings::admin_users>("admin_users", "",
                                "Users who may do everything in the console, and who see the "
                                "statements of others, comma separated.")
        .at_reload()
        .ours(),
    row<&settings::stats_users>("stats_users", "", "Users who may read there, comma separated.")
        .at_reload()
        .ours(),
    row<&settings::log_format>(
        "log_format", "text",
        "text: lines as Pgpool-II writes them; json: each entry is a line with a JSON object, "
        "whose keys are those of PostgreSQL's jsonlog.")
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
