#include "admin/pcp_client/pcp_client_output.hpp"
#include "admin/pcp_client/pcp_client_record.hpp"

#include <fmt/format.h>
#include <simdjson.h>

#include <ostream>

namespace pgtorii::admin::pcp_client {

namespace {

using object = simdjson::dom::object;

std::int64_t number_at(const object& from, std::string_view key)
{
    std::int64_t value = 0;
    if (from[key].get(value) != simdjson::SUCCESS) throw invalid_response();
    return value;
}

std::int64_t number_at(const object& from, std::string_view key, std::int64_t if_missing)
{
    std::int64_t value = 0;
    return from[key].get(value) == simdjson::SUCCESS ? value : if_missing;
}

std::string text_at(const object& from, std::string_view key)
{
    std::string_view value;
    if (from[key].get(value) != simdjson::SUCCESS) throw invalid_response();
    return escape_for_terminal(value);
}

std::string_view quorum_text(std::int64_t status)
{
    switch (status) {
    case 1: return "QUORUM EXIST";
    case 0: return "QUORUM IS ON THE EDGE";
    case -1: return "QUORUM ABSENT";
    case -2: return "NO LEADER NODE";
    default: return "UNKNOWN";
    }
}

/// Returns `count` + 1 as text. The count comes from the server, so overflow is checked.
std::string plus_one_text(std::int64_t count)
{
    if (count == std::numeric_limits<std::int64_t>::max()) throw invalid_response();
    return std::to_string(count + 1);
}

void print_cluster(const object& cluster, bool is_verbose, std::ostream& out)
{
    const auto remote_count = number_at(cluster, "RemoteNodeCount");
    const auto remote_member_count = number_at(cluster, "MemberRemoteNodeCount", -1);
    const auto* const escalated = number_at(cluster, "Escalated") != 0 ? "YES" : "NO";
    const auto leader = text_at(cluster, "LeaderNodeName");
    const auto leader_host = text_at(cluster, "LeaderHostName");
    if (!is_verbose) {
        out << fmt::format("{} {} {} {} {}\n\n", plus_one_text(remote_count),
                           plus_one_text(remote_member_count), escalated, leader, leader_host);
        return;
    }
    out << fmt::format(
        "Watchdog Cluster Information \n"
        "Total Nodes              : {}\n"
        "Remote Nodes             : {}\n"
        "Member Remote Nodes      : {}\n"
        "Alive Remote Nodes       : {}\n"
        "Nodes required for quorum: {}\n"
        "Quorum state             : {}\n"
        "Local node escalation    : {}\n"
        "Leader Node Name         : {}\n"
        "Leader Host Name         : {}\n\n"
        "Watchdog Node Information \n",
        plus_one_text(remote_count), remote_count, remote_member_count,
        number_at(cluster, "AliveNodeCount"), number_at(cluster, "NodesRequireForQuorum", -1),
        quorum_text(number_at(cluster, "QuorumStatus")), escalated, leader, leader_host);
}

void print_node(const object& node, bool is_verbose, std::ostream& out)
{
    const auto name = text_at(node, "NodeName");
    const auto host = text_at(node, "HostName");
    const auto port = number_at(node, "PgpoolPort");
    const auto watchdog_port = number_at(node, "WdPort");
    const auto state = number_at(node, "State");
    const auto state_name = text_at(node, "StateName");
    const auto membership = text_at(node, "MembershipString");
    if (!is_verbose) {
        out << fmt::format("{} {} {} {} {} {} {} {}\n", name, host, port, watchdog_port, state,
                           state_name, number_at(node, "Membership"), membership);
        return;
    }
    out << fmt::format("Node Name         : {}\n"
                       "Host Name         : {}\n"
                       "Delegate IP       : {}\n"
                       "Pgpool port       : {}\n"
                       "Watchdog port     : {}\n"
                       "Node priority     : {}\n"
                       "Status            : {}\n"
                       "Status Name       : {}\n"
                       "Membership Status : {}\n\n",
                       name, host, text_at(node, "DelegateIP"), port, watchdog_port,
                       number_at(node, "Priority"), state, state_name, membership);
}

}  // namespace

void print_watchdog(const response_rows& rows, const parsed_args& args, std::ostream& out)
{
    if (rows.size() != 1) throw invalid_response();
    const auto text = rows.front().substr(0, rows.front().find('\0'));
    simdjson::dom::parser parser;
    object cluster;
    simdjson::dom::array nodes;
    if (parser.parse(text).get(cluster) != simdjson::SUCCESS ||
        cluster["WatchdogNodes"].get(nodes) != simdjson::SUCCESS)
        throw invalid_response();
    print_cluster(cluster, args.is_verbose, out);
    for (const auto each : nodes) {
        object node;
        if (each.get(node) != simdjson::SUCCESS) throw invalid_response();
        print_node(node, args.is_verbose, out);
    }
}

}  // namespace pgtorii::admin::pcp_client
