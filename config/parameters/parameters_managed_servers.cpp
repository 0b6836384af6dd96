#include "config/parameters/parameter_tables.hpp"
#include "config/parameters/row.hpp"

namespace pgtorii::config {
namespace {

constexpr parameter managed_servers_rows[] = {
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
        .command()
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
        "Name that verify-full requires in the certificates of discovered servers. If empty, "
        "backend_discovery_hostname for dns, and otherwise the listed host.")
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
};

constexpr section managed_servers_sections[] = {
    {"managed servers", managed_servers_rows},
};

}  // namespace

std::span<const section> managed_servers_parameters()
{
    return managed_servers_sections;
}

}  // namespace pgtorii::config
