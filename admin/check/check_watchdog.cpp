#include "admin/check/check_watchdog.hpp"

#include "admin/check/check_findings.hpp"
#include "admin/problems/watchdog_problems.hpp"
#include "config/parameters/address_lists.hpp"
#include "ha/vip/address_config.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <net/if.h>

namespace pgtorii::admin::check {
namespace {

using config::severity;

/// Checks if_up_cmd, if_down_cmd or arping_cmd. pgtorii runs such a command if it lacks the Linux
/// `capability` to manage the virtual IP itself, or has no built-in equivalent of the command.
std::optional<config::diagnostic> check_privileged(const std::string& file, const command& cmd,
                                                   const process_user& account,
                                                   std::string_view capability, bool has_capability)
{
    const auto issue = check_command(file, cmd, account);
    if (has_capability) return issue;
    const auto program = std::filesystem::path{program_of(cmd.text).value_or("")};
    const auto name = program.filename();
    if (name != "sudo" && name != "ip" && name != "arping") return issue;
    // arping has a file capability. ip has none, but older Pgpool-II setups use a setuid copy.
    using std::filesystem::perms;
    std::error_code failure;
    const bool is_setuid = (status(program, failure).permissions() & perms::set_uid) != perms::none;
    if (!issue && account.rights.can_gain_privileges && (name != "ip" || is_setuid))
        return std::nullopt;
    return finding(
        severity::error, file,
        fmt::format("pgtorii lacks {} for the virtual IP, and {}", capability,
                    issue ? issue->message : fmt::format("{} does not gain it", cmd.parameter)),
        "Run pgtorii with AmbientCapabilities=CAP_NET_ADMIN CAP_NET_RAW, as pgtorii.service does.");
}

}  // namespace

std::vector<config::diagnostic> check_watchdog(const configuration& conf,
                                               const process_user& account)
{
    std::vector<config::diagnostic> found;
    const auto& values = conf.values;
    if (!values.use_watchdog) return found;
    const auto add = [&found](std::optional<config::diagnostic> issue) {
        if (issue) found.push_back(std::move(*issue));
    };
    add(check_command(conf.file, {"wd_escalation_command", values.wd_escalation_command}, account));
    add(check_command(conf.file, {"wd_de_escalation_command", values.wd_de_escalation_command},
                      account));
    if (!values.trusted_servers.empty())
        add(check_command(conf.file, {"trusted_server_command", values.trusted_server_command},
                          account));
    if (values.work_dir == "/tmp" || values.work_dir == "/tmp/" ||
        values.work_dir.starts_with("/run/") || values.work_dir.starts_with("/var/run/")) {
        add(finding(
            severity::warning, conf.file,
            fmt::format("work_dir is {}: the watchdog's votes are lost when the host restarts",
                        values.work_dir),
            "Set work_dir to a permanent directory, such as /var/lib/pgtorii."));
    }

    const auto address = ha::address_config_of(values);
    if (address.binding && ::if_nametoindex(address.binding->device.c_str()) == 0) {
        add(finding(severity::error, conf.file,
                    fmt::format("if_up_cmd names the interface {}, which this host does not have",
                                address.binding->device),
                    "Correct the interface name in if_up_cmd, if_down_cmd and arping_cmd."));
    }
    const bool uses_netlink = address.binding && account.rights.has_net_admin;
    if (!uses_netlink) {
        for (const auto& each : {command{"if_up_cmd", address.up_command},
                                 command{"if_down_cmd", address.down_command}})
            add(check_privileged(conf.file, each, account, "CAP_NET_ADMIN",
                                 account.rights.has_net_admin));
    }
    if (!uses_netlink || !account.rights.has_net_raw || !address.is_arping) {
        add(check_privileged(conf.file, {"arping_cmd", address.announce_command}, account,
                             "CAP_NET_RAW", account.rights.has_net_raw));
    }
    return found;
}

std::vector<config::diagnostic> check_peers(const configuration& conf, const cluster_facts& facts,
                                            bool is_running)
{
    const auto count = facts.watchdog_node_count;
    const auto& missing = facts.unreachable_watchdog_nodes;
    const auto needed =
        conf.values.enable_consensus_with_half_votes ? (count + 1) / 2 : count / 2 + 1;
    std::vector<problems::problem> found;
    if (!missing.empty() && count - missing.size() < needed) {
        found.push_back(problems::missing_quorum(
            needed, fmt::format("could not connect to node {}", fmt::join(missing, " and node "))));
        found.back().level = severity::warning;  // the first node starts without a quorum
    } else if (is_running) {
        for (const int id : missing)
            found.push_back(problems::lost_watchdog_node(id, "could not connect to it"));
    }
    // Report unresolved peers only while pgtorii runs: in Kubernetes, a headless Service has no
    // address before its first pod starts.
    for (const auto& name : facts.unresolved_peers) {
        if (is_running) found.push_back(problems::unresolved_peer(name));
    }
    return as_findings(conf, found);
}

std::vector<config::diagnostic> check_load_balancing(const configuration& conf,
                                                     const cluster_facts& facts, bool is_running)
{
    std::vector<config::diagnostic> found;
    for (const auto& [host, port, error] : facts.peer_failures) {
        // The peer may be this instance, which has not started.
        if (error && !is_running && port == conf.values.port) continue;
        found.push_back(finding(
            severity::warning, conf.file,
            fmt::format("cancel requests cannot be forwarded to {}, port {}: {}", host, port,
                        error ? "could not connect" : "it does not respond as a client port"),
            "List the client port of each instance in peer_hosts, and make sure that it runs."));
    }
    for (const auto& each : conf.values.proxy_protocol_networks) {
        const auto network = config::parse_cidr_block(each);
        if (!network || network->prefix > 0) continue;
        found.push_back(finding(
            severity::warning, conf.file,
            fmt::format(
                "proxy_protocol_networks contains {}, so any host can claim any client address",
                each),
            "List only the load balancers."));
    }
    return found;
}

}  // namespace pgtorii::admin::check
