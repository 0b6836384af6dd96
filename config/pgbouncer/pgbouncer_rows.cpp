#include "config/pgbouncer/pgbouncer_rows.hpp"

#include <algorithm>

namespace pgtorii::config {
namespace {

using enum conversion_kind;
constexpr auto pgbouncer = pgbouncer_section::pgbouncer;
constexpr auto databases = pgbouncer_section::databases;
constexpr auto users = pgbouncer_section::users;
constexpr auto peers = pgbouncer_section::peers;

constexpr std::string_view global_only_hint = "Set it in [pgbouncer].";
constexpr std::string_view pool_mode_choices = "session, transaction, statement";
constexpr std::string_view sslmode_choices =
    "disable, allow, prefer, require, verify-ca, verify-full";

constexpr pgbouncer_row rows[] = {
    // Client connections.
    {pgbouncer, "listen_addr", text, "", "listen_addresses"},
    {pgbouncer, "listen_port", number, "6432", "port"},
    {pgbouncer, "unix_socket_dir", custom, "/tmp", "unix_socket_directories"},
    {pgbouncer, "unix_socket_mode", text, "0777", "unix_socket_permissions"},
    {pgbouncer, "unix_socket_group", text, "", "unix_socket_group"},
    {pgbouncer, "max_client_conn", number, "100", "max_client_connections"},
    {pgbouncer, "max_db_client_connections", number, "0"},
    {pgbouncer, "max_user_client_connections", number, "0"},
    {pgbouncer, "listen_backlog", ignored},
    {pgbouncer, "so_reuseport", flag, "0", "so_reuseport"},
    {pgbouncer, "tcp_defer_accept", ignored},
    {pgbouncer, "peer_id", number, "0"},

    // Pools.
    {pgbouncer, "pool_mode", text, "session", "pool_mode", "", pool_mode_choices},
    {pgbouncer, "default_pool_size", number, "20", "default_pool_size"},
    {pgbouncer, "reserve_pool_size", number, "0", "reserve_pool_size"},
    {pgbouncer, "reserve_pool_timeout", milliseconds, "5", "reserve_pool_timeout"},
    {pgbouncer, "min_pool_size", number, "0", "min_pool_size"},
    {pgbouncer, "max_db_connections", number, "0", "max_db_connections"},
    {pgbouncer, "max_user_connections", number, "0", "max_user_connections"},
    {pgbouncer, "server_reset_query", custom, "DISCARD ALL"},
    {pgbouncer, "server_reset_query_always", missing, "0", "",
     "With pool_mode = transaction, a session keeps its own settings, and other sessions do not "
     "see them."},
    {pgbouncer, "server_idle_timeout", seconds, "600", "connection_life_time"},
    {pgbouncer, "server_lifetime", seconds, "3600", "server_lifetime"},
    {pgbouncer, "server_connect_timeout", milliseconds, "15", "connect_timeout"},
    {pgbouncer, "server_check_delay", ignored},
    {pgbouncer, "server_check_query", missing, "<empty>", "",
     "pgtorii notices a closed connection without a query."},
    {pgbouncer, "server_fast_close", flag, "0", "server_fast_close"},
    {pgbouncer, "server_login_retry", ignored},
    {pgbouncer, "server_round_robin", missing, "0", "",
     "pgtorii prefers the connection that was used last."},
    {pgbouncer, "pool_idle_timeout", ignored},
    {pgbouncer, "autodb_idle_timeout", ignored},
    {pgbouncer, "max_prepared_statements", ignored},  // prepared statements always work
    {pgbouncer, "ignore_startup_parameters", text, "", "ignore_startup_parameters"},
    {pgbouncer, "track_extra_parameters", custom, "IntervalStyle"},
    {pgbouncer, "disable_pqexec", refused, "0", "",
     "Remove the line. To prevent SQL injection, applications must pass values as query "
     "parameters."},

    // Time limits.
    {pgbouncer, "query_wait_timeout", seconds, "120", "query_wait_timeout"},
    {pgbouncer, "client_idle_timeout", seconds, "0", "client_idle_limit"},
    {pgbouncer, "idle_transaction_timeout", seconds, "0", "idle_in_transaction_timeout"},
    {pgbouncer, "client_login_timeout", seconds, "60", "authentication_timeout"},
    {pgbouncer, "query_timeout", seconds, "0", "query_timeout"},
    {pgbouncer, "transaction_timeout", seconds, "0", "transaction_timeout"},
    {pgbouncer, "query_wait_notify", ignored},  // waiting clients always get a NOTICE
    {pgbouncer, "cancel_wait_timeout", ignored},
    {pgbouncer, "suspend_timeout", ignored},

    // Authentication.
    {pgbouncer, "auth_type", custom, "md5", "", "",
     "any, trust, plain, md5, scram-sha-256, cert, hba, pam, ldap"},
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
    {pgbouncer, "admin_users", text, "", "admin_users"},
    {pgbouncer, "stats_users", text, "", "stats_users"},
    {pgbouncer, "login_notify_message", missing, "", "", "Notify users by other means."},

    // TLS.
    {pgbouncer, "client_tls_sslmode", custom, "disable", "", "", sslmode_choices},
    {pgbouncer, "client_tls_key_file", custom, "", "ssl_key"},
    {pgbouncer, "client_tls_cert_file", custom, "", "ssl_cert"},
    {pgbouncer, "client_tls_ca_file", custom, "", "ssl_ca_cert"},
    {pgbouncer, "client_tls_protocols", custom, "secure"},
    {pgbouncer, "client_tls_ciphers", custom, ""},
    {pgbouncer, "client_tls_ecdhcurve", custom, ""},
    {pgbouncer, "client_tls_dheparams", missing, "auto", "",
     "pgtorii uses its built-in parameters."},
    {pgbouncer, "client_tls13_ciphers", missing, "", "",
     "OpenSSL's configuration applies. Set Ciphersuites in openssl.cnf."},
    {pgbouncer, "server_tls_sslmode", custom, "prefer", "backend_ssl_mode", "", sslmode_choices},
    {pgbouncer, "server_tls_key_file", custom, "", "backend_ssl_key"},
    {pgbouncer, "server_tls_cert_file", custom, "", "backend_ssl_cert"},
    {pgbouncer, "server_tls_ca_file", custom, "", "backend_ssl_ca_cert"},
    {pgbouncer, "server_tls_protocols", custom, "secure"},
    {pgbouncer, "server_tls_ciphers", missing, "default", "", "Set ssl_ciphers on the servers."},
    {pgbouncer, "server_tls13_ciphers", missing, "", "", "Set ssl_tls13_ciphers on the servers."},

    // The log and the process.
    {pgbouncer, "logfile", custom, ""},
    {pgbouncer, "pidfile", custom, "", "pid_file_name"},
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
    {pgbouncer, "user", custom, ""},
    {pgbouncer, "conffile", ignored},
    {pgbouncer, "job_name", ignored},
    {pgbouncer, "service_name", ignored},

    // The network.
    {pgbouncer, "dns_max_ttl", missing, "15", "", "Host names are resolved every 15 seconds."},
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
    {databases, "port", number},
    {databases, "dbname", custom},
    {databases, "user", custom},
    {databases, "password", custom},
    {databases, "auth_user", custom},
    {databases, "auth_dbname", custom},
    {databases, "auth_query", custom},
    {databases, "pool_mode", custom, "", "", "", pool_mode_choices},
    {databases, "pool_size", number},
    {databases, "min_pool_size", number},
    {databases, "reserve_pool", number},
    {databases, "reserve_pool_size", number},
    {databases, "max_db_connections", number},
    {databases, "max_db_client_connections", number},
    {databases, "server_lifetime", number},
    {databases, "query_wait_timeout", missing, "", "", global_only_hint},
    {databases, "load_balance_hosts", custom, "", "", "", "round-robin, disable"},
    {databases, "connect_query", custom},
    {databases, "client_encoding", custom},
    {databases, "datestyle", custom},
    {databases, "timezone", custom},
    {databases, "application_name", custom},

    // Options in [users].
    {users, "pool_mode", custom, "", "", "", pool_mode_choices},
    {users, "pool_size", number},
    {users, "reserve_pool_size", number},
    {users, "max_user_connections", number},
    {users, "max_user_client_connections", number},
    {users, "query_timeout", number},
    {users, "transaction_timeout", number},
    {users, "idle_transaction_timeout", number},
    {users, "client_idle_timeout", number},
    {users, "query_wait_timeout", missing, "", "", global_only_hint},

    // Options in [peers].
    {peers, "host", custom},
    {peers, "port", number},
    {peers, "pool_size", ignored},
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
