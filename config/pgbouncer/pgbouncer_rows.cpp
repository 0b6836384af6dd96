#include "config/pgbouncer/pgbouncer_rows.hpp"

#include <algorithm>

namespace pgtorii::config {
namespace {

using enum carrying;
constexpr auto pgbouncer = pgbouncer_section::pgbouncer;
constexpr auto databases = pgbouncer_section::databases;
constexpr auto users = pgbouncer_section::users;

constexpr std::string_view for_one_pool =
    "The setting can only apply to all databases. Set it in [pgbouncer].";

constexpr pgbouncer_row rows[] = {
    // Client connections.
    {pgbouncer, "listen_addr", text, "", "listen_addresses"},
    {pgbouncer, "listen_port", number, "6432", "port"},
    {pgbouncer, "unix_socket_dir", together, "/tmp"},
    {pgbouncer, "unix_socket_mode", text, "0777", "unix_socket_permissions"},
    {pgbouncer, "unix_socket_group", text, "", "unix_socket_group"},
    {pgbouncer, "max_client_conn", number, "100", "max_client_connections"},
    {pgbouncer, "max_db_client_connections", number, "0"},
    {pgbouncer, "max_user_client_connections", number, "0"},
    {pgbouncer, "listen_backlog", needless},
    {pgbouncer, "so_reuseport", needless},  // one process uses all cores
    {pgbouncer, "tcp_defer_accept", needless},
    {pgbouncer, "peer_id", needless},  // one process receives all cancel requests

    // Pools.
    {pgbouncer, "pool_mode", together, "session"},
    {pgbouncer, "default_pool_size", number, "20"},
    {pgbouncer, "reserve_pool_size", number, "0"},
    {pgbouncer, "reserve_pool_timeout", needless},
    {pgbouncer, "min_pool_size", number, "0", "min_pool_size"},
    {pgbouncer, "max_db_connections", number, "0"},
    {pgbouncer, "max_user_connections", number, "0"},
    {pgbouncer, "server_reset_query", together, "DISCARD ALL"},
    {pgbouncer, "server_reset_query_always", missing, "0", "",
     "With pool_mode = transaction, a session keeps its own settings, and other sessions do not "
     "see them."},
    {pgbouncer, "server_idle_timeout", seconds, "600", "connection_life_time"},
    {pgbouncer, "server_lifetime", seconds, "3600", "server_lifetime"},
    {pgbouncer, "server_connect_timeout", milliseconds, "15", "connect_timeout"},
    {pgbouncer, "server_check_delay", needless},
    {pgbouncer, "server_check_query", needless},
    {pgbouncer, "server_fast_close", needless},
    {pgbouncer, "server_login_retry", needless},
    {pgbouncer, "server_round_robin", needless},
    {pgbouncer, "pool_idle_timeout", needless},
    {pgbouncer, "autodb_idle_timeout", needless},
    {pgbouncer, "max_prepared_statements", needless},    // prepared statements always work
    {pgbouncer, "ignore_startup_parameters", needless},  // all are passed to the servers
    {pgbouncer, "track_extra_parameters", needless},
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
    {pgbouncer, "query_wait_notify", needless},  // waiting clients always get a NOTICE
    {pgbouncer, "cancel_wait_timeout", needless},
    {pgbouncer, "suspend_timeout", needless},

    // Authentication.
    {pgbouncer, "auth_type", together, "md5"},
    {pgbouncer, "auth_file", together, ""},
    {pgbouncer, "auth_hba_file", together, ""},
    {pgbouncer, "auth_ident_file", together, ""},
    {pgbouncer, "auth_ldap_options", together, ""},
    {pgbouncer, "auth_user", together, ""},
    {pgbouncer, "auth_dbname", together, ""},
    {pgbouncer, "auth_query", together,
     "SELECT rolname, CASE WHEN rolvaliduntil < now() THEN NULL ELSE rolpassword END FROM "
     "pg_authid "
     "WHERE rolname=$1 AND rolcanlogin"},
    {pgbouncer, "scram_iterations", needless},
    {pgbouncer, "admin_users", together, ""},
    {pgbouncer, "stats_users", together, ""},
    {pgbouncer, "login_notify_message", missing, "", "", "Notify users by other means."},

    // TLS.
    {pgbouncer, "client_tls_sslmode", together, "disable"},
    {pgbouncer, "client_tls_key_file", together, ""},
    {pgbouncer, "client_tls_cert_file", together, ""},
    {pgbouncer, "client_tls_ca_file", together, ""},
    {pgbouncer, "client_tls_protocols", together, "secure"},
    {pgbouncer, "client_tls_ciphers", together, ""},
    {pgbouncer, "client_tls_ecdhcurve", together, ""},
    {pgbouncer, "client_tls_dheparams", needless},
    {pgbouncer, "client_tls13_ciphers", missing, "", "",
     "OpenSSL's configuration applies. Set Ciphersuites in openssl.cnf."},
    {pgbouncer, "server_tls_sslmode", together, "prefer"},
    {pgbouncer, "server_tls_key_file", together, ""},
    {pgbouncer, "server_tls_cert_file", together, ""},
    {pgbouncer, "server_tls_ca_file", together, ""},
    {pgbouncer, "server_tls_protocols", together, "secure"},
    {pgbouncer, "server_tls_ciphers", needless},  // the servers restrict the ciphers themselves
    {pgbouncer, "server_tls13_ciphers", needless},

    // The log and the process.
    {pgbouncer, "logfile", together, ""},
    {pgbouncer, "pidfile", together, ""},
    {pgbouncer, "syslog", number, "0"},
    {pgbouncer, "syslog_facility", together, "daemon"},
    // The logs of the two programs must stay distinguishable.
    {pgbouncer, "syslog_ident", needless},
    {pgbouncer, "log_connections", flag, "1", "log_connections"},
    {pgbouncer, "log_disconnections", flag, "1", "log_disconnections"},
    {pgbouncer, "log_pooler_errors", needless},
    {pgbouncer, "log_stats", needless},  // see the status page and the metrics
    {pgbouncer, "stats_period", needless},
    {pgbouncer, "verbose", needless},
    {pgbouncer, "application_name_add_host", flag, "0", "application_name_add_host"},
    {pgbouncer, "user", missing, "", "",
     "Start pgtorii as that user, for example with User= in the systemd unit."},
    {pgbouncer, "conffile", needless},
    {pgbouncer, "job_name", needless},
    {pgbouncer, "service_name", needless},

    // The network.
    {pgbouncer, "dns_max_ttl", needless},
    {pgbouncer, "dns_nxdomain_ttl", needless},
    {pgbouncer, "dns_zone_check_period", needless},
    {pgbouncer, "resolv_conf", missing, "", "", "The system's /etc/resolv.conf is used."},
    {pgbouncer, "max_packet_size", number, "2147483647"},
    {pgbouncer, "pkt_buf", needless},
    {pgbouncer, "sbuf_loopcnt", needless},
    {pgbouncer, "tcp_socket_buffer", needless},
    {pgbouncer, "tcp_keepalive", needless},  // always on
    {pgbouncer, "tcp_keepcnt", number, "0", "tcp_keepalives_count"},
    {pgbouncer, "tcp_keepidle", number, "0", "tcp_keepalives_idle"},
    {pgbouncer, "tcp_keepintvl", number, "0", "tcp_keepalives_interval"},
    {pgbouncer, "tcp_user_timeout", number, "0", "tcp_user_timeout"},

    // Options in [databases].
    {databases, "host", together},
    {databases, "port", together, "5432"},
    {databases, "dbname", together},
    {databases, "user", together},
    {databases, "password", together},
    {databases, "auth_user", together},
    {databases, "auth_dbname", together},
    {databases, "auth_query", together},
    {databases, "pool_mode", together},
    {databases, "pool_size", together},
    {databases, "reserve_pool", together},
    {databases, "reserve_pool_size", together},
    {databases, "max_db_connections", together},
    {databases, "min_pool_size", missing, "", "", for_one_pool},
    {databases, "query_wait_timeout", missing, "", "", for_one_pool},
    {databases, "server_lifetime", missing, "", "", for_one_pool},
    {databases, "max_db_client_connections", together},
    {databases, "load_balance_hosts", needless},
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
    {users, "pool_mode", together},
    {users, "max_user_connections", together},
    {users, "pool_size", missing, "", "", "Use max_user_connections instead."},
    {users, "reserve_pool_size", needless},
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
    {users, "max_user_client_connections", together},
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
