#include "admin/problems/watchdog_problems.hpp"

#include "ha/view/cluster_view.hpp"

#include <fmt/format.h>

#include <utility>

namespace pgtorii::admin::problems {

namespace {

std::optional<problem> find_watchdog_node_problem(const ha::watchdog_node_status& member)
{
    using enum ha::watchdog_state;
    const auto& cause =
        member.problem_reason.empty() ? member.connection_failure : member.problem_reason;
    if (cause.empty()) return std::nullopt;
    auto detail = fmt::format("{}:{}: {}", member.hostname, member.wd_port, cause);
    if (member.connection_failure.empty() && member.state != dead && member.state != lost &&
        member.state != shutdown)
        return problem{.code = "watchdog_node_ineligible",
                       .subject = std::to_string(member.id),
                       .message = fmt::format("watchdog node {} cannot vote or lead", member.id),
                       .detail = std::move(detail),
                       .hint = "See the log of that node.",
                       .grace = ha::outage::grace};
    auto found = lost_watchdog_node(member.id, std::move(detail));
    if (member.state == dead) found.grace = ha::outage::grace;  // that node may still be starting
    return found;
}

std::optional<problem> find_virtual_ip_problem(const ha::watchdog_report& report)
{
    if (report.delegate_ip.empty()) return std::nullopt;
    problem found{.code = "virtual_ip_missing",
                  .level = severity::error,
                  .message = fmt::format("no watchdog node is known to hold the virtual IP {}",
                                         report.delegate_ip),
                  .hint = "Run pgtorii check on the leader, and see its log."};
    const auto* const leader = report.find(report.leader);
    if (!leader) {
        found.detail = "Only a leader holds it, and this node knows no leader.";
        found.hint = "Restore the quorum.";
        found.grace = ha::outage::grace;
    } else if (leader->id != report.self) {
        if (!leader->has_address_failed) return std::nullopt;
        found.detail = fmt::format("The leader, watchdog node {}, could not set it.", leader->id);
    } else if (report.address_step == "holding" && !report.lacks_carrier) {
        return std::nullopt;
    } else if (report.address_failure.empty()) {
        found.detail =
            fmt::format("This node is the leader, and is still {}.", report.address_step);
        found.grace = ha::outage::grace;
    } else {
        found.detail = report.address_failure;
    }
    return found;
}

}  // namespace

problem lost_watchdog_node(int id, std::string cause)
{
    return {
        .code = "watchdog_node_lost",
        .subject = std::to_string(id),
        .message = fmt::format("watchdog node {} is not available", id),
        .detail = std::move(cause),
        .hint = fmt::format(
            "Start pgtorii on that host, or check the network, hostname{0} and wd_port{0}.", id)};
}

problem unresolved_peer(const std::string& name)
{
    return {.code = "peer_unresolved",
            .subject = name,
            .message = fmt::format("could not resolve \"{}\" in peer_hosts", name),
            .detail = "Cancel requests are forwarded only to its last known addresses, if any.",
            .hint = "Correct peer_hosts, or check the name server."};
}

problem missing_quorum(std::size_t votes_needed, std::string cause)
{
    return {.code = "no_quorum",
            .level = severity::error,
            .message =
                fmt::format("writes are held without a quorum of {} watchdog nodes", votes_needed),
            .detail = std::move(cause),
            .hint = "Start the other watchdog nodes, or correct hostnameN and wd_portN. If they "
                    "are stopped, pcp_serve_alone lets this node write.",
            .grace = ha::outage::grace};
}

std::vector<problem> find_watchdog_problems(const ha::watchdog_report& report)
{
    std::vector<problem> found;
    if (!report.is_on) return found;
    if (report.leader < 0)
        found.push_back(missing_quorum(report.votes_needed, report.why_leaderless));
    append(found, find_virtual_ip_problem(report));
    if (report.lacks_carrier && report.leader != report.self)
        found.push_back({.code = "watchdog_node_ineligible",
                         .subject = "carrier",
                         .message = "as the leader, this node could not serve the virtual IP",
                         .detail = "The interface for that address has no carrier.",
                         .hint = "Check the cable and the switch port of this host.",
                         .grace = ha::outage::grace});
    for (const auto& each : report.members) append(found, find_watchdog_node_problem(each));
    return found;
}

}  // namespace pgtorii::admin::problems
