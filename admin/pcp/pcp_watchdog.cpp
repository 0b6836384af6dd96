#include "admin/pcp/pcp_answers.hpp"
#include "admin/server/json_text.hpp"
#include "protocol/pcp_packet.hpp"

#include <boost/json/array.hpp>
#include <boost/json/serialize.hpp>

namespace pgtorii::admin {

namespace {

namespace json = boost::json;

/// Pgpool-II's placeholders for a missing virtual IP and a missing leader; it spells them
/// differently.
constexpr std::string_view not_set = "Not_Set";
constexpr std::string_view no_leader = "Not Set";

/// Describes one watchdog node. The keys and their order are those of Pgpool-II.
json::object info_of(const ha::watchdog_node_status& member, const ha::watchdog_report& report)
{
    const auto address =
        report.delegate_ip.empty() ? not_set : std::string_view{report.delegate_ip};
    return {{"ID", member.id},
            {"State", static_cast<int>(member.state)},
            {"NodeName", json_text(member.name)},
            {"HostName", json_text(member.hostname)},
            {"StateName", json_text(name_of(member.state))},
            {"Membership", 0},
            {"MembershipString", "MEMBER"},
            {"DelegateIP", json_text(address)},
            {"WdPort", member.wd_port},
            {"PgpoolPort", member.pgpool_port},
            {"Priority", member.priority}};
}

}  // namespace

ha::outcome add_watchdog_info(std::string& to, const ha::watchdog_report& report, int node)
{
    const auto refuse = [](std::string why) {
        return ha::refusal{.message = "PCP: informing watchdog info failed",
                           .detail = std::move(why)};
    };
    if (!report.is_on) return refuse("watchdog is not enabled");
    if (node >= 0 && !report.find(node)) return refuse("invalid watchdog index");
    json::array members;
    for (const auto& each : report.members) {
        if (node < 0 || each.id == node) members.push_back(info_of(each, report));
    }
    const auto* const leader = report.find(report.leader);
    const auto remote_count = report.members.size() - 1;
    const json::object info{
        {"RemoteNodeCount", remote_count},
        {"MemberRemoteNodeCount", remote_count},
        {"NodesRequireForQuorum", report.votes_needed},
        {"QuorumStatus", static_cast<int>(report.quorum)},
        {"AliveNodeCount", leader ? report.alive_count - 1 : 0},
        {"Escalated", report.is_escalated ? 1 : 0},
        {"LeaderNodeName", json_text(leader ? std::string_view{leader->name} : no_leader)},
        {"LeaderHostName", json_text(leader ? std::string_view{leader->hostname} : no_leader)},
        {"NodeCount", members.size()},
        {"WatchdogNodes", std::move(members)}};
    protocol::add_pcp_packet(to, 'w', {"CommandComplete", json::serialize(info)});
    return std::nullopt;
}

}  // namespace pgtorii::admin
