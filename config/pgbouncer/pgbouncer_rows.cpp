#include "config/pgbouncer/pgbouncer_rows.hpp"

#include <algorithm>

namespace pgtorii::config {
namespace {

using enum conversion_kind;
constexpr auto pgbouncer = pgbouncer_section::pgbouncer;
constexpr auto databases = pgbouncer_section::databases;
constexpr auto users = pgbouncer_section::users;

constexpr std::string_view global_only_hint =
    "The setting can only apply to all databases. Set it in [pgbouncer].";

constexpr pgbouncer_row rows[] = {
    // Client connections.
    {pgbouncer, "listen_addr", text, "", "listen_addresses"},
    {pgbouncer, "listen_port", number, "6432", "port"},
    {pgbouncer, "unix_socket_dir", custom, "/tmp"},
    {pgbouncer, "unix_socket_mode", text, "0777", "unix_socket_permissions"},
    {pgbouncer, "unix_socket_group", text, "", "unix_socket_group"},
    {pgbouncer, "max_client_conn", number, "100", "max_client_connections"},
    {pgbouncer, "max_db_client_connections", number, "0"},
    {pgbouncer, "max_user_client_connections", number, "0"},
    {pgbouncer, "listen_backlog", ignored},
    {pgbouncer, "so_reuseport", ignored},  // pgtorii uses all cores in one process
    {pgbouncer, "tcp_defer_accept", ignored},
    {pgbouncer, "peer_id", ignored},  // one process receives all cancel requests

    // Pools.
    {pgbouncer, "pool_mode", custom, "session"},
    {pgbouncer, "default_pool_size", number, "20"},
    {pgbouncer, "reserve_pool_size", number, "0"},
    {pgbouncer, "reserve_pool_timeout", ignored},
    {pgbouncer, "min_pool_size", number, "0", "min_pool_size"},
    {pgbouncer, "max_db_connections", number, "0"},
    {pgbouncer, "max_user_connections", number, "0"},
    {pgbouncer, "server_reset_query", custom, "DISCARD ALL"},
    {pgbouncer, "server_reset_query_always", missing, "0", "",
     "With pool_mode = transaction, a session keeps its own settings, and other sessions do not "
     "see them."},
    {pgbouncer, "server_idle_timeout", seconds, "600", "connection_life_time"},
    {pgbouncer, "server_lifetime", seconds, "3600", "server_lifetime"},
    {pgbouncer, "server_connect_timeout", milliseconds, "15", "connect_timeout"},
    {pgbouncer, "server_check_delay", ignored},
    {pgbouncer, "server_check_query", ignored},
    {pgbouncer, "server_fast_close", ignored},
    {pgbouncer, "server_login_retry", ignored},
    {pgbouncer, "server_round_robin", ignored},
    {pgbouncer, "pool_idle_timeout", ignored},
    {pgbouncer, "autodb_idle_timeout", ignored},
    {pgbouncer, "max_prepared_statements", ignored},    // prepared statements always work
    {pgbouncer, "ignore_startup_parameters", ignored},  // all are passed to the servers
    {pgbouncer, "track_extra_parameters", ignored},
    {pgbouncer, "disable_pqexec", missing, "0", "",
     "To prevent SQL injection, applications must pass values as query parameters."},

    // Time limits.
    {pgbouncer, "query_wait_timeout", seconds, "120", "query_wait_timeout"},
    {pgbouncer, "client_idle_timeout", seconds, "0", "client_idle_limit"},
    {pgbouncer, "idle_transaction_timeout", seconds, "0", "idle_in_transaction_timeout"},
    {pgbouncer, "client_login_timeout", seconds, "60", "authentication_timeout"},
    {pgbouncer, "query_timeout", missing, "0", "",
     "Set it in PostgreSQL, for a database or a role: ALTER DATABASE ... SET statement_timeout = "
     "'{value}s'."},
    {pgbouncer, "transaction_timeout", missing, "0", "",
     "Set it in PostgreSQL 17 or later, for a database or a role: ALTER DATABASE ... SET "
     "transaction_timeout = '{value}s'."},
    {pgbouncer, "query_wait_notify", ignored},  // waiting clients always get a NOTICE
    {pgbouncer, "cancel_wait_timeout", ignored},
    {pgbouncer, "suspend_timeout", ignored},

    // Authentication.
    {pgbouncer, "auth_type", custom, "md5"},
    {pgbouncer, "auth_file", custom, ""},
    {pgbouncer, "auth_hba_file", custom, ""},
    {pgbouncer, "auth_ident_file", custom, ""},
    {pgbouncer, "auth_ldap_options", custom, ""},
    {pgbouncer, "auth_user", custom, ""},
    {pgbouncer, "auth_dbname", custom, ""},
    {pgbouncer, "auth_query", custom,
     "SELECT rolname, CASE WHEN rolvaliduntil < now() THEN NULL ELSE rolpassword END FROM "
     "pg_authid "
     "WHERE rolname=$1 AND rolcanlogin"},
    {pgbouncer, "scram_iterations", ignored},
    {pgbouncer, "admin_users", custom, ""},
    {pgbouncer, "stats_users", custom, ""},
    {pgbouncer, "login_notify_message", missing, "", "", "Notify users by other means."},

    // TLS.
    {pgbouncer, "client_tls_sslmode", custom, "disable"},
    {pgbouncer, "client_tls_key_file", custom, ""},
    {pgbouncer, "client_tls_cert_file", custom, ""},
    {pgbouncer, "client_tls_ca_file", custom, ""},
    {pgbouncer, "client_tls_protocols", custom, "secure"},
    {pgbouncer, "client_tls_ciphers", custom, ""},
    {pgbouncer, "client_tls_ecdhcurve", custom, ""},
    {pgbouncer, "client_tls_dheparams", ignored},
    {pgbouncer, "client_tls13_ciphers", missing, "", "",
     "OpenSSL's configuration applies. Set Ciphersuites in openssl.cnf."},
    {pgbouncer, "server_tls_sslmode", custom, "prefer"},
    {pgbouncer, "server_tls_key_file", custom, ""},
    {pgbouncer, "server_tls_cert_file", custom, ""},
    {pgbouncer, "server_tls_ca_file", custom, ""},
    {pgbouncer, "server_tls_protocols", custom, "secure"},
    {pgbouncer, "server_tls_ciphers", ignored},  // the servers restrict the ciphers themselves
    {pgbouncer, "server_tls13_ciphers", ignored},

    // The log and the process.
    {pgbouncer, "logfile", custom, ""},
    {pgbouncer, "pidfile", custom, ""},
    {pgbouncer, "syslog", number, "0"},
    {pgbouncer, "syslog_facility", custom, "daemon"},
    // Not copied, so that the logs of PgBouncer and pgtorii stay distinguishable.
    {pgbouncer, "syslog_ident", ignored},
    {pgbouncer, "log_connections", flag, "1", "log_connections"},
    {pgbouncer, "log_disconnections", flag, "1", "log_disconnections"},
    {pgbouncer, "log_pooler_errors", ignored},
    {pgbouncer, "log_stats", ignored},  // see the status page and the metrics
    {pgbouncer, "stats_period", ignored},
    {pgbouncer, "verbose", ignored},
    {pgbouncer, "application_name_add_host", flag, "0", "application_name_add_host"},
    {pgbouncer, "user", missing, "", "",
     "Start pgtorii as that user, for example with User= in the systemd unit."},
    {pgbouncer, "conffile", ignored},
    {pgbouncer, "job_name", ignored},
    {pgbouncer, "service_name", ignored},

    // The network.
    {pgbouncer, "dns_max_ttl", ignored},
    {pgbouncer, "dns_nxdomain_ttl", ignored},
    {pgbouncer, "dns_zone_check_period", ignored},
    {pgbouncer, "resolv_conf", missing, "", "", "The system's /etc/resolv.conf is used."},
    {pgbouncer, "max_packet_size", number, "2147483647"},
    {pgbouncer, "pkt_buf", ignored},
    {pgbouncer, "sbuf_loopcnt", ignored},
    {pgbouncer, "tcp_socket_buffer", ignored},
    {pgbouncer, "tcp_keepalive", ignored},  // always on in pgtorii
    {pgbouncer, "tcp_keepcnt", number, "0", "tcp_keepalives_count"},
    {pgbouncer, "tcp_keepidle", number, "0", "tcp_keepalives_idle"},
    {pgbouncer, "tcp_keepintvl", number, "0", "tcp_keepalives_interval"},
    {pgbouncer, "tcp_user_timeout", number, "0", "tcp_user_timeout"},

    // Options in [databases].
    {databases, "host", custom},
    {databases, "port", custom, "5432"},
    {databases, "dbname", custom},
    {databases, "user", custom},
    {databases, "password", custom},
    {databases, "auth_user", custom},
    {databases, "auth_dbname", custom},
    {databases, "auth_query", custom},
    {databases, "pool_mode", custom},
    {databases, "pool_size", custom},
    {databases, "reserve_pool", custom},
    {databases, "reserve_pool_size", custom},
    {databases, "max_db_connections", custom},
    {databases, "min_pool_size", missing, "", "", global_only_hint},
    {databases, "query_wait_timeout", missing, "", "", global_only_hint},
    {databases, "server_lifetime", missing, "", "", global_only_hint},
    {databases, "max_db_client_connections", custom},
    {databases, "load_balance_hosts", ignored},
    {databases, "connect_query", missing, "", "",
     "Move the query's settings to PostgreSQL: ALTER DATABASE {name} SET ..."},
    {databases, "client_encoding", missing, "", "",
     "Set it in PostgreSQL: ALTER DATABASE {name} SET client_encoding = '{value}'."},
    {databases, "datestyle", missing, "", "",
     "Set it in PostgreSQL: ALTER DATABASE {name} SET datestyle = '{value}'."},
    {databases, "timezone", missing, "", "",
     "Set it in PostgreSQL: ALTER DATABASE {name} SET timezone = '{value}'."},
    {databases, "application_name", missing, "", "",
     "Servers see the client's application_name. Set PGAPPNAME on the client."},

    // Options in [users].
    {users, "pool_mode", custom},
    {users, "max_user_connections", custom},
    {users, "pool_size", missing, "", "", "Use max_user_connections instead."},
    {users, "reserve_pool_size", ignored},
    {users, "query_timeout", missing, "", "",
     "Set it in PostgreSQL: ALTER ROLE {name} SET statement_timeout = '{value}s'."},
    {users, "transaction_timeout", missing, "", "",
     "Set it in PostgreSQL 17 or later: ALTER ROLE {name} SET transaction_timeout = '{value}s'."},
    {users, "idle_transaction_timeout", missing, "", "",
     "Set it in PostgreSQL: ALTER ROLE {name} SET idle_in_transaction_session_timeout = "
     "'{value}s'."},
    {users, "query_wait_timeout", missing, "", "",
     "The setting can only apply to all users. Set it in [pgbouncer]."},
    {users, "client_idle_timeout", missing, "", "",
     "The setting can only apply to all users. Set it in [pgbouncer]."},
    {users, "max_user_client_connections", custom},
};

}  // namespace

std::span<const pgbouncer_row> pgbouncer_rows()
{
    return rows;
}

const pgbouncer_row* find_pgbouncer_row(pgbouncer_section section, std::string_view name)
{
    const auto* const found = std::ranges::find_if(
        rows, [&](const pgbouncer_row& row) { return row.section == section && row.name == name; });
    return found == std::end(rows) ? nullptr : found;
}

}  // namespace pgtorii::config
