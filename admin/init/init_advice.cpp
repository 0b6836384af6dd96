#include "admin/init/init_advice.hpp"

#include "admin/init/init_sql.hpp"
#include "config/text/text.hpp"
#include "core/base/counted.hpp"
#include "core/options/command_line.hpp"
#include "ha/client/conninfo.hpp"
#include "ha/view/shell_word.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <ostream>

namespace pgtorii::admin::init {
namespace {

std::string shell_quoted_path(const plan& setup, const std::string& name)
{
    return ha::shell_word((setup.opts.directory / name).string());
}

std::string psql_command(const plan& setup, const address& server)
{
    // psql would read a name with an equals sign as a connection string.
    const auto& name = setup.where.login.database;
    const auto database = !name.contains('=') ? name : "dbname=" + ha::conninfo_value(name);
    return fmt::format("psql -h {} -p {} -U {} -d {}", ha::shell_word(server.host), server.port,
                       ha::shell_word(setup.where.login.user), ha::shell_word(database));
}

void explain_causal_reads(const plan& setup, std::ostream& terminal)
{
    if (setup.causal_reads() != config::causality::global) return;
    terminal << fmt::format(
        "Reads on standbys see all earlier commits through {}. If any writer bypasses it, set "
        "causal_reads = cluster (option --causal-reads=cluster), or transactions can read old "
        "data and lose updates.\n",
        setup.site.virtual_ip.empty() ? "the same pgtorii" : "the virtual IP");
}

void explain_failover(const plan& setup, std::ostream& terminal)
{
    terminal << (setup.opts.is_synchronous
                     ? "Failover is automatic, and commits wait for a standby.\n"
                     : "Failover is automatic, and can lose the latest commits. To prevent that, "
                       "set synchronous_mode = on.\n");
    if (!std::ranges::all_of(setup.cluster.servers, &found_server::can_rewind))
        terminal << "wal_log_hints takes effect when a server is restarted. Until then, a former "
                    "primary needs a base backup to rejoin.\n";
    for (const auto& each : setup.cluster.servers) {
        if (each.lacks_slot)
            terminal << fmt::format(
                "WARNING: {} gets no replication slot: max_replication_slots on "
                "the primary is too low, or the slot's name is taken\n",
                each.where.text());
    }
    if (std::ranges::any_of(setup.cluster.servers, &found_server::has_slots) &&
        !std::ranges::all_of(setup.cluster.servers, &found_server::limits_slots))
        terminal
            << "Set max_slot_wal_keep_size on all servers, or the replication slot of a standby "
               "that is down can fill their disks. It is left unset, because it would also "
               "limit the slots that exist already.\n";
    for (const auto& each : setup.site.hosts) {
        if (each.servers.size() > 1)
            terminal << fmt::format("WARNING: {} has several servers: set up pgtorii rejoin there "
                                    "by hand\n",
                                    each.name);
    }
}

void print_failover_advice(const plan& setup, std::ostream& terminal)
{
    const auto& servers = setup.cluster.servers;
    if (servers.size() < 2) return;
    if (!setup.cluster.is_superuser) {
        terminal << "Without a superuser, pgtorii follows a failover but does not perform it.\n";
        return;
    }
    for (std::size_t i = 1; i < servers.size(); ++i) {
        if (setup.node_names[i] == "walreceiver")
            terminal << fmt::format(
                "Node {0} has the default name \"walreceiver\", which another standby would share. "
                "Set a unique name in backend_application_name{0}, and as application_name in "
                "primary_conninfo on {1}.\n",
                i, servers[i].where.text());
        if (setup.node_names[i] == servers[i].application_name) continue;
        terminal << fmt::format("Node {} has no unique name: set application_name={} in "
                                "primary_conninfo on {}, and reload that server.\n",
                                i, setup.node_names[i], servers[i].where.text());
    }
    terminal << "For automatic failover with synchronous_mode = on, see the end of pgpool.conf.\n";
}

void print_sql_steps(const plan& setup, std::ostream& terminal)
{
    const auto& servers = setup.cluster.servers;
    const auto run = [&](std::size_t node, const std::string& file) {
        terminal << fmt::format("    {} -v ON_ERROR_STOP=1 -f {}\n",
                                psql_command(setup, servers[node].where),
                                shell_quoted_path(setup, file));
    };
    terminal << fmt::format("Run the SQL as {}{}:\n",
                            setup.cluster.is_superuser ? "a superuser" : "a role with CREATEROLE",
                            setup.opts.is_multi_host() ? "" : ", and check the files");
    run(0, "setup.sql");
    for (std::size_t node = 0; setup.enables_failover() && node < servers.size(); ++node)
        run(node, settings_file_name(node));
    if (!setup.opts.is_multi_host())
        terminal << fmt::format("    pgtorii check -f {}\n",
                                shell_quoted_path(setup, "pgpool.conf"));
}

void print_site_steps(const plan& setup, std::ostream& terminal)
{
    terminal << "Copy each directory to its host, and start the services:\n";
    for (const auto& each : setup.site.hosts) {
        if (!each.watchdog_id && !setup.enables_rejoin(each)) continue;
        const bool is_ipv6 = each.name.contains(':');
        terminal << fmt::format("    scp -rp {0} root@{1}: && ssh root@{2} {2}/install\n",
                                shell_quoted_path(setup, each.name),
                                is_ipv6 ? "[" + each.name + "]" : each.name, each.name);
    }
    terminal << fmt::format("When pgtorii status shows a leader, connect:\n    {}\n",
                            psql_command(setup, {setup.host.names.front(), setup.host.port}));
}

void print_start_steps(const plan& setup, std::ostream& terminal)
{
    const auto hosts = config::split_list(setup.opts.listen_addresses, ',');
    const bool is_any = hosts.empty() || hosts.front() == "*" || hosts.front() == "0.0.0.0";
    terminal << fmt::format(
        "Start pgtorii, and connect from another terminal:\n    {}\n    {}\n",
        setup.opts.directory == core::own_directory
            ? "systemctl enable --now pgtorii"
            : "pgtorii -n -f " + shell_quoted_path(setup, "pgpool.conf"),
        psql_command(setup, {std::string{is_any ? "localhost" : hosts.front()}, setup.host.port}));
}

}  // namespace

void print_advice(const plan& setup, bool has_errors, std::ostream& terminal)
{
    terminal << fmt::format(
        "pgtorii will serve {} at a time (num_init_children); further clients wait. "
        "For more, set pool_mode = transaction.\nA lost host is detected within {} s.\n",
        counted(setup.pool_size(), "session"), setup.opts.detection_time.count());
    if (!setup.cluster.can_read_passwords)
        terminal << fmt::format("User {} cannot set up auth_query. Clients send their passwords "
                                "over TLS instead, and the servers verify them.\n",
                                config::in_quotes(setup.where.login.user));
    explain_causal_reads(setup, terminal);
    if (setup.enables_failover())
        explain_failover(setup, terminal);
    else
        print_failover_advice(setup, terminal);
    if (!setup.opts.applies_sql) print_sql_steps(setup, terminal);
    if (has_errors) terminal << "Correct the errors above before you continue.\n";
    if (setup.opts.is_multi_host())
        print_site_steps(setup, terminal);
    else
        print_start_steps(setup, terminal);
}

}  // namespace pgtorii::admin::init
