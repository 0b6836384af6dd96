#include "config/parameters/address_lists.hpp"
#include "config/pgbouncer/pgbouncer_conversion.hpp"
#include "config/text/text.hpp"
#include "core/base/ascii.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <filesystem>

// Converts the settings of the process. An import uses PgBouncer's directories but other file
// names, because both programs may run at once.

namespace pgtorii::config {
namespace {

void convert_sockets(pgbouncer_conversion& conversion)
{
    std::string sockets{conversion.value("unix_socket_dir")};
    if (sockets.starts_with('@')) {
        conversion.warn(conversion.place_of("unix_socket_dir"),
                        "abstract Unix sockets are not supported",
                        "Set unix_socket_dir to a directory.");
        sockets.clear();
    }
    if (!sockets.empty() && !sockets.starts_with('/'))
        sockets = path_beside(conversion.path(), sockets);
    conversion.put("unix_socket_dir", "unix_socket_directories", sockets);
    if (!conversion.is_direct() && conversion.number("so_reuseport") == 0)
        return conversion.put("unix_socket_dir", "pcp_socket_dir", sockets);
    const std::string reason = "instances that share a port would collide here";
    conversion.add("pcp_socket_dir", "", reason);
    conversion.add("pcp_listen_addresses", "", reason);
    conversion.add("rest_port", "0", reason);
}

void convert_pid_file(pgbouncer_conversion& conversion)
{
    const bool shares_port = conversion.number("so_reuseport") != 0;
    const auto given = conversion.value("pidfile");
    if (given.empty()) {
        if (conversion.is_direct() || shares_port) conversion.put("pidfile", "pid_file_name");
        return;
    }
    std::filesystem::path path = path_beside(conversion.path(), given);
    if (!conversion.is_direct())
        path.replace_filename(shares_port ? "pgtorii-" + path.filename().string() : "pgtorii.pid");
    conversion.put("pidfile", "pid_file_name", path);
}

void convert_log(pgbouncer_conversion& conversion)
{
    const auto given = conversion.value("logfile");
    // Containers name their standard output here.
    const bool has_file = !given.empty() && !given.starts_with("/dev/std") &&
                          !given.starts_with("/dev/fd/") && !given.starts_with("/proc/") &&
                          given != "/dev/null";
    const std::filesystem::path path = path_beside(conversion.path(), given);
    if (has_file) {
        conversion.put("logfile", "logging_collector", "on");
        conversion.put("logfile", "log_directory", path.parent_path());
        conversion.put("logfile", "log_filename", "pgtorii.log");
        conversion.put("logfile", "work_dir", path.parent_path());
    }
    if (has_file && conversion.is_direct()) {
        std::string pattern;
        for (const char c : path.filename().string()) pattern.append(c == '%' ? 2 : 1, c);
        conversion.put("logfile", "log_filename", pattern);
        conversion.put("logfile", "log_rotation_age", "0");
        conversion.put("logfile", "log_rotation_size", "0");
    }
    if (conversion.number("syslog") == 0) return;
    conversion.put("syslog", "log_destination", has_file ? "stderr,syslog" : "syslog");
    const auto facility = upper_case(conversion.value("syslog_facility"));
    if (facility.starts_with("LOCAL"))
        conversion.put("syslog_facility", "syslog_facility", facility);
    else if (const auto* const entry = conversion.find("syslog_facility"))
        conversion.warn(*entry, "syslog_facility is not supported: pgtorii logs to local0",
                        "Choose one of local0 to local7.");
}

void convert_peers(pgbouncer_conversion& conversion, std::span<const pgbouncer_line> peers)
{
    std::vector<std::string> hosts;
    for (const auto& each : peers) {
        if (parse_ini_integer(each.name()) == conversion.number("peer_id")) continue;
        const auto host = each.option("host");
        const auto port = each.option("port").empty() ? "6432" : each.option("port");
        auto address = host.contains(':') ? fmt::format("[{}]:{}", host, port)
                                          : fmt::format("{}:{}", host, port);
        if (parse_peer_host(address, 0)) {
            hosts.push_back(std::move(address));
            continue;
        }
        conversion.warn(
            *each.entry,
            fmt::format("cancel requests are not forwarded to peer {}", in_quotes(each.name())),
            "pgtorii reaches its peers only by TCP. Give a host name or an IP address.");
    }
    if (!hosts.empty())
        conversion.add("peer_hosts", fmt::format("{}", fmt::join(hosts, ",")), "[peers]");
}

}  // namespace

void convert_process(pgbouncer_conversion& conversion, std::span<const pgbouncer_line> peers)
{
    convert_sockets(conversion);
    convert_pid_file(conversion);
    convert_log(conversion);
    convert_peers(conversion, peers);
    conversion.add("backend_clustering_mode", "raw",
                   "use streaming_replication if you add backends");
    conversion.add("console_database", "pgbouncer", "the admin console, as in PgBouncer");
    conversion.add("console_extended_columns", "on", {});
    conversion.add("console_socket_login", "on", {});
    if (conversion.is_direct()) {
        // Nothing is stored without backends, but the default directory may be another instance's.
        conversion.add("work_dir", path_beside(conversion.path(), "."), {});
        conversion.add("secret_check_period", "1s", "PgBouncer notices changes of auth_file");
        conversion.add("shutdown_timeout", "3600", "PgBouncer waits without a limit");
    } else if (!conversion.value("user").empty()) {
        conversion.warn(conversion.place_of("user"), "user has no equivalent in pgpool.conf",
                        "Start pgtorii as that user, for example with User= in the systemd unit.");
    }
}

}  // namespace pgtorii::config
