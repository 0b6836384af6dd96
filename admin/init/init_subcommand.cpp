#include "admin/init/init_subcommand.hpp"

#include "admin/check/check_subcommand.hpp"
#include "admin/cli/arguments.hpp"
#include "admin/init/init_added_host.hpp"
#include "admin/init/init_advice.hpp"
#include "admin/init/init_files.hpp"
#include "admin/init/init_sql.hpp"
#include "config/text/text.hpp"

#include <fmt/format.h>

#include <ostream>

namespace pgtorii::admin {

namespace init {

namespace {

void print_cluster(const survey& cluster, std::ostream& terminal)
{
    for (std::size_t i = 0; i < cluster.servers.size(); ++i) {
        terminal << fmt::format("node {}: {}, {}\n", i, cluster.servers[i].where.text(),
                                i == 0 ? "primary" : "standby");
    }
    for (const auto& each : cluster.warnings) terminal << "WARNING: " << each << '\n';
}

/// Runs ALTER SYSTEM on each server, and returns false if that fails on any. It does not throw,
/// because the roles already exist and the files with their passwords must be kept.
bool change_settings(const plan& setup, std::ostream& terminal)
{
    bool is_complete = true;
    for (std::size_t node = 0; node < setup.cluster.servers.size(); ++node) {
        try {
            for (const auto& each :
                 run_generated_sql(setup.where, setup.cluster.servers[node].where,
                                   setting_queries(setup, node))) {
                if (!each.starts_with("ALTER")) continue;
                const bool may_have_password = each.contains("primary_conninfo");
                terminal << fmt::format("node {}: {}\n", node,
                                        may_have_password
                                            ? "application_name in primary_conninfo is " +
                                                  setup.node_names[node]
                                            : config::printable(each));
            }
        } catch (const failure& error) {
            terminal << fmt::format("ERROR: {}\nCorrect this, and run {} on that server.\n",
                                    error.what(), settings_file_name(node));
            if (node == 0) {  // a standby does not stream until its replication slot exists
                terminal << "Then run the other nodes' files on their servers.\n";
                return false;
            }
            is_complete = false;
        }
    }
    if (is_complete && setup.enables_failover())
        wait_for_standbys(setup.where, setup.cluster, setup.node_names);
    return is_complete;
}

int check_generated_config(const plan& setup, std::ostream& terminal)
{
    const auto& opts = setup.opts;
    const auto file =
        opts.directory / (opts.is_multi_host() ? opts.hosts.front() : "") / "pgpool.conf";
    const char* const arguments[] = {"pgtorii", "check", "-f", file.c_str()};
    return run_check(parse_command_line(arguments, core::read_surroundings()), terminal,
                     opts.is_multi_host() ? check_scope::servers : check_scope::everything);
}

int initialize(const request& opts, const secret_prompt& prompt, std::ostream& out,
               std::ostream& terminal)
{
    auto where = read_target(opts.conninfo, terminal);
    std::vector<address> named;
    for (const auto& each : opts.standbys)
        named.push_back(address_from(each, where.servers.front().port));
    const auto cluster = survey_cluster(where, named, opts.hosts, prompt);
    print_cluster(cluster, terminal);
    const auto setup = make_plan(opts, where, cluster);
    const auto files = make_files(setup);
    created_files created{opts.directory};
    created.write(files);
    const std::string sql{files.back().content.view()};
    if (opts.applies_sql) apply_sql(where, cluster, sql);
    created.keep();
    out << sql << std::flush;
    const bool is_applied = opts.applies_sql && change_settings(setup, terminal);
    terminal << fmt::format("The files are in {}{}.\n", config::printable(opts.directory.string()),
                            is_applied ? ", and the SQL has been run" : "");
    const int code = is_applied ? check_generated_config(setup, terminal) : int{opts.applies_sql};
    print_advice(setup, code != 0, terminal);
    return code;
}

}  // namespace

}  // namespace init

int run_init(std::span<const std::string> arguments, const secret_prompt& prompt, std::ostream& out,
             std::ostream& terminal)
{
    try {
        const auto opts = init::read_request(arguments);
        if (opts.wants_help)
            out << init::help;
        else if (!opts.added_host.empty())
            init::write_added_host(opts, terminal);
        else
            return init::initialize(opts, prompt, out, terminal);
        return 0;
    } catch (const init::failure& error) {
        terminal << "pgtorii init: " << error.what() << '\n';
        return 1;
    }
}

}  // namespace pgtorii::admin
