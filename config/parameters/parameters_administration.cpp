#include "config/parameters/parameter_tables.hpp"
#include "config/parameters/row.hpp"

namespace pgtorii::config {
namespace {

constexpr parameter administration_rows[] = {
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
    row<&settings::muted_notices>("muted_notices", "",
                                  "Codes of the notices that are not shown. parameters_differ:NAME "
                                  "hides only the difference in that parameter.")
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
    row<&settings::console_extended_columns>(
        "console_extended_columns", "off",
        "Gives the admin console the columns of PgBouncer 1.25 instead of those of 1.18, "
        "PgBouncer's names in SHOW CONFIG, SHUTDOWN, and KILL without a name.")
        .at_reload()
        .ours(),
    row<&settings::console_socket_login>(
        "console_socket_login", "off",
        "Lets the user pgbouncer into the admin console without a password, through a Unix socket "
        "and from the operating system user that runs pgtorii.")
        .at_reload()
        .ours(),
    row<&settings::admin_users>("admin_users", "",
                                "Comma-separated users that may run all commands in the admin "
                                "console and see the statements of other users. They can connect "
                                "to the console even when max_client_connections is reached.")
        .at_reload()
        .ours(),
    row<&settings::stats_users>(
        "stats_users", "",
        "Comma-separated users that may run read-only commands in the admin console.")
        .at_reload()
        .ours(),
    row<&settings::query_stats_size>(
        "query_stats_size", "4MB",
        "Memory of each worker thread for the statistics of SHOW POOL_QUERIES, which take about "
        "1.3 kB for each statement, user and database. 0 disables them.")
        .in(unit::bytes)
        .at_reload()
        .ours(),
};

constexpr section administration_sections[] = {
    {"administration", administration_rows},
};

}  // namespace

std::span<const section> administration_parameters()
{
    return administration_sections;
}

}  // namespace pgtorii::config
