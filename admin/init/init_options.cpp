#include "admin/init/init_options.hpp"

#include "admin/cli/verb_options.hpp"
#include "admin/init/init_target.hpp"
#include "config/text/text.hpp"
#include "core/base/ascii.hpp"
#include "ha/view/number_text.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::admin::init {

const char* const help =
    R"(Discovers the standbys and limits of a running primary, and writes a working configuration for that cluster.

Usage:
  pgtorii init [OPTION]... CONNINFO
  pgtorii init [-D DIR] --add-host=HOST

CONNINFO is a libpq connection string, such as "host=db1 user=postgres" or postgresql://postgres@db1. The password
is taken from it, from PGPASSWORD or from ~/.pgpass, or else prompted for; it is not stored. Service files and
libpq's environment variables apply. A demand that cannot be met, such as channel_binding=require, is an error.

Options:
  -D, --directory=DIR          output directory, created if necessary (default: current directory)
      --apply                  run the SQL on the servers (requires a superuser or CREATEROLE)
      --standby=HOST[:PORT]    add a standby that is not discovered; may be repeated
  -l, --listen-addresses=LIST  addresses to listen on (default: localhost, or * with --hosts)
  -p, --port=PORT              port to listen on (default: 9999, or the next free one)
      --causal-reads=LEVEL     global: reads see all commits through this pgtorii (default);
                               cluster: also those of writers that bypass it (default with --hosts but no --virtual-ip)
  -h, --help                   show this help

High availability:
      --hosts=HOST,HOST,HOST   write a directory for each host, with watchdog, automatic failover and rejoin
      --virtual-ip=ADDRESS     address or host name at which the leader serves clients
      --interface=NAME,...     its interface, on all hosts or on each (default: as on this host)
      --synchronous            automatic failover that loses no commit; commits wait for a standby
      --detection-time=SECS    time to detect a lost host, 4 to 600 (default: 10, or 6 with --hosts)
      --add-host=HOST          write the directory of a new or rebuilt host, from the files installed on this one

The SQL is written to standard output and to setup.sql. Existing files, roles and schemas are never changed.
)";

namespace {

enum long_option : int {
    option_apply = 256,
    option_standby,
    option_hosts,
    option_virtual_ip,
    option_interface,
    option_synchronous,
    option_detection_time,
    option_causal_reads,
    option_add_host,
};

const option init_options[] = {
    {"directory", required_argument, nullptr, 'D'},
    {"apply", no_argument, nullptr, option_apply},
    {"standby", required_argument, nullptr, option_standby},
    {"listen-addresses", required_argument, nullptr, 'l'},
    {"port", required_argument, nullptr, 'p'},
    {"hosts", required_argument, nullptr, option_hosts},
    {"virtual-ip", required_argument, nullptr, option_virtual_ip},
    {"interface", required_argument, nullptr, option_interface},
    {"synchronous", no_argument, nullptr, option_synchronous},
    {"detection-time", required_argument, nullptr, option_detection_time},
    {"causal-reads", required_argument, nullptr, option_causal_reads},
    {"add-host", required_argument, nullptr, option_add_host},
    {"help", no_argument, nullptr, 'h'},
    {nullptr, 0, nullptr, 0},
};

void append_names(std::vector<std::string>& names, std::string_view list, std::string_view option)
{
    for (const auto each : config::split_list(list, ',')) {
        if (!is_plain_name(each))
            throw failure{fmt::format("invalid name {} in {}", config::in_quotes(each), option)};
        names.emplace_back(each);
    }
    if (names.empty()) throw failure{fmt::format("{} must not be empty", option)};
}

std::chrono::seconds parse_detection_time(std::string_view text)
{
    if (text.ends_with('s')) text.remove_suffix(1);
    const int seconds = ha::number_from<int>(text, 10).value_or(0);
    if (seconds < 4 || seconds > 600)
        throw failure{"--detection-time must be a number of seconds between 4 and 600"};
    return std::chrono::seconds{seconds};
}

config::causality parse_causal_reads(std::string_view text)
{
    if (text == "global") return config::causality::global;
    if (text == "cluster") return config::causality::cluster;
    throw failure{"--causal-reads must be global or cluster"};
}

void complete_site_options(request& opts)
{
    if (!opts.virtual_ip.empty() && !opts.is_multi_host())
        throw failure{"--virtual-ip requires --hosts"};
    if (!opts.interfaces.empty() && opts.virtual_ip.empty())
        throw failure{"--interface requires --virtual-ip"};
    if (opts.is_multi_host() && opts.hosts.size() < 3)
        throw failure{"--hosts must name at least three hosts, so that a quorum survives the loss "
                      "of one; a host needs no PostgreSQL server"};
    if (opts.interfaces.size() == 1)
        opts.interfaces.resize(opts.hosts.size(), opts.interfaces.front());
    if (!opts.interfaces.empty() && opts.interfaces.size() != opts.hosts.size())
        throw failure{"--interface must name one interface, or one for each host"};
    // Require a wildcard: a socket can be bound to the virtual IP only while the host has that
    // address.
    const auto listen_list = config::split_list(opts.listen_addresses, ',');
    const auto is_wildcard = [](auto each) {
        return each == "*" || each == "0.0.0.0" || each == "::";
    };
    if (opts.is_multi_host() && std::ranges::none_of(listen_list, is_wildcard))
        throw failure{"with --hosts, --listen-addresses must be *, 0.0.0.0 or ::"};
}

}  // namespace

bool is_plain_name(std::string_view name)
{
    return !name.empty() && !name.starts_with('.') && !name.starts_with('-') &&
           lower_case(name).find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.-_:") ==
               std::string::npos;
}

request read_request(std::span<const std::string> arguments)
{
    request opts;
    std::optional<std::string> listen_list;
    std::optional<std::chrono::seconds> detection_time;
    std::vector<std::string> added_hosts;
    bool has_cluster_option = false;
    const auto rest = read_options(
        arguments, ":D:l:p:h", init_options,
        [&](int found, const std::string& argument) {
            has_cluster_option = has_cluster_option || (found != 'D' && found != option_add_host);
            switch (found) {
            case 'D': opts.directory = argument; break;
            case 'l': listen_list = argument; break;
            case 'p': opts.port = ha::number_from<int>(argument, 10).value_or(-1); break;
            case option_apply: opts.applies_sql = true; break;
            case option_standby: opts.standbys.push_back(argument); break;
            case option_hosts: append_names(opts.hosts, argument, "--hosts"); break;
            case option_virtual_ip: opts.virtual_ip = argument; break;
            case option_interface: append_names(opts.interfaces, argument, "--interface"); break;
            case option_synchronous: opts.is_synchronous = true; break;
            case option_detection_time: detection_time = parse_detection_time(argument); break;
            case option_causal_reads: opts.causal_reads = parse_causal_reads(argument); break;
            case option_add_host: append_names(added_hosts, argument, "--add-host"); break;
            default: opts.wants_help = true; break;
            }
        },
        // The message omits the argument, which may contain a password.
        [](bool lacks_value, const std::string&) {
            throw failure{lacks_value ? "option requires an argument"
                                      : "unrecognized option: see --help"};
        });
    if (opts.wants_help) return opts;
    if (!added_hosts.empty() && (added_hosts.size() > 1 || has_cluster_option || !rest.empty()))
        throw failure{"--add-host takes one host, and no other argument than --directory"};
    if (added_hosts.empty() && rest.size() != 1)
        throw failure{
            "expected one connection string, in quotes: pgtorii init \"host=db1 user=postgres\""};
    if (opts.port != 0 && (opts.port < 1024 || opts.port > 65535))
        throw failure{"--port must be a number between 1024 and 65535"};
    if (opts.directory.empty()) throw failure{"--directory must not be empty"};
    if (added_hosts.empty())
        opts.conninfo = rest.front();
    else
        opts.added_host = added_hosts.front();
    opts.directory = (absolute(opts.directory) / "").lexically_normal().parent_path();
    opts.listen_addresses = listen_list.value_or(opts.is_multi_host() ? "*" : "localhost");
    opts.detection_time =
        detection_time.value_or(std::chrono::seconds{opts.is_multi_host() ? 6 : 10});
    complete_site_options(opts);
    return opts;
}

}  // namespace pgtorii::admin::init
