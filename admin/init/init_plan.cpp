#include "admin/init/init_plan.hpp"

#include "admin/init/init_names.hpp"
#include "config/text/text.hpp"
#include "core/base/ascii.hpp"
#include "core/links/connection_budget.hpp"
#include "core/listen/listener.hpp"
#include "core/options/command_line.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <fcntl.h>
#include <unistd.h>

namespace pgtorii::admin::init {
namespace {

/// Returns the first port from `port` upward that can be bound and is not in `taken`.
int free_port(const std::string& addresses, int port, std::initializer_list<int> taken)
{
    constexpr int try_count_max = 100;
    std::vector<std::string> hosts;
    for (const auto each : config::split_list(addresses, ',')) hosts.emplace_back(each);
    for (int each = port; each < port + try_count_max; ++each) {
        if (std::ranges::count(taken, each) == 0 &&
            core::listening_socket::open_tcp(hosts, each, 0).failures.empty())
            return each;
    }
    return port;  // `pgtorii check` reports why the address cannot be bound.
}

std::string certificate_name()
{
    std::array<char, 65> buffer{};
    ::gethostname(buffer.data(), buffer.size() - 1);
    const std::string name = lower_case(buffer.data());
    const bool is_plain =
        name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.-") == name.npos;
    return !name.empty() && is_plain ? name : "localhost";
}

host_plan plan_service(const request& opts, std::vector<std::string> names)
{
    const auto unless_taken = [&](int port) { return port == opts.port ? port + 1 : port; };
    return {.names = std::move(names),
            .port = opts.port != 0 ? opts.port : 9999,
            .pcp_port = unless_taken(9898),
            .rest_port = unless_taken(9990),
            .wd_port = unless_taken(9000),
            .socket_directory = config::socket_directory,
            .pid_file = "/run/pgtorii/pgtorii.pid",
            .work_dir = "/var/lib/pgtorii"};
}

host_plan plan_this_host(const request& opts)
{
    constexpr std::size_t socket_directory_bytes_max = 80;
    const auto output_directory = opts.directory.string();
    auto host = plan_service(opts, {certificate_name()});
    if (opts.directory != core::own_directory) {
        host.pid_file = "pgtorii.pid";
        host.work_dir = output_directory;
    }
    if (opts.port == 0) host.port = free_port(opts.listen_addresses, host.port, {});
    host.pcp_port = free_port("localhost", host.pcp_port, {host.port});
    host.rest_port = free_port("localhost", host.rest_port, {host.port, host.pcp_port});
    if (::faccessat(AT_FDCWD, config::socket_directory, W_OK | X_OK, AT_EACCESS) != 0) {
        const bool fits = output_directory.size() <= socket_directory_bytes_max &&
                          !output_directory.contains(',');
        host.socket_directory = fits ? output_directory : "/tmp";
    }
    return host;
}

void check_feasible(const plan& setup)
{
    const auto& cluster = setup.cluster;
    if (setup.opts.applies_sql && !cluster.can_create_roles)
        throw failure{"--apply requires a superuser or a role with CREATEROLE; omit it to write "
                      "the SQL without running it"};
    if (setup.opts.is_synchronous && !setup.enables_failover())
        throw failure{"--synchronous requires a superuser and at least one standby"};
    for (std::size_t i = 1; setup.enables_failover() && i < cluster.servers.size(); ++i) {
        const auto& server = cluster.servers[i];
        // Refuse to rename a standby that is in synchronous_standby_names: commits would wait for
        // the old name.
        if (setup.node_names[i] != server.application_name &&
            is_listed_as_synchronous(cluster, server))
            throw failure{fmt::format(
                "several standbys are named {} in synchronous_standby_names: give each its own "
                "application_name in primary_conninfo, and list these names",
                config::in_quotes(server.application_name))};
    }
}

}  // namespace

health_check_timing health_check_timing_for(std::chrono::seconds detection_time)
{
    constexpr int unset_leader_timeout = 30;  // pgtorii treats Pgpool-II's default as not set
    const int total = static_cast<int>(detection_time.count());
    const int timeout = (total - std::max(1, total / 10) - health_check_timing::retry_delay) / 2;
    // An election takes about a second after the leader's timeout.
    return {.period = total - health_check_timing::retry_delay - 2 * timeout,
            .timeout = timeout,
            .leader_timeout = total - (total - 1 == unset_leader_timeout ? 2 : 1)};
}

bool plan::enables_failover() const
{
    return (opts.is_multi_host() || opts.is_synchronous) && cluster.is_superuser &&
           cluster.servers.size() > 1;
}

int plan::smallest_server_limit() const
{
    return std::ranges::min(cluster.servers, {}, &found_server::connection_count_max)
        .connection_count_max;
}

config::causality plan::causal_reads() const
{
    if (opts.causal_reads) return *opts.causal_reads;
    if (cluster.servers.size() < 2) return config::causality::off;
    // Without a virtual IP, the clients are spread over all instances.
    return opts.is_multi_host() && site.virtual_ip.empty() ? config::causality::cluster
                                                           : config::causality::global;
}

int plan::pool_size() const
{
    const int limit = smallest_server_limit();
    const int instances = std::max(1, static_cast<int>(opts.hosts.size()));
    const int left = limit - limit / 10 - instances * core::own_connection_count_max;
    // With a virtual IP, only the leader has clients, so it gets all connections. After a host
    // failure, the next leader frees them by terminating the old leader's backends.
    return std::max(1, enables_failover() && !site.virtual_ip.empty() ? left : left / instances);
}

plan make_plan(request opts, target where, survey cluster)
{
    plan setup{std::move(opts), std::move(where), std::move(cluster)};
    if (setup.opts.is_multi_host()) {
        setup.site = lay_out_site(setup.opts, setup.cluster);
        setup.host = plan_service(setup.opts, setup.site.client_names);
    } else {
        setup.host = plan_this_host(setup.opts);
    }
    setup.node_names = node_names_of(setup.enables_failover() ? with_host_based_names(setup.cluster)
                                                              : setup.cluster);
    check_feasible(setup);
    return setup;
}

}  // namespace pgtorii::admin::init
