#include "admin/rest/web_json.hpp"
#include "admin/rest/web_routes.hpp"

#include <boost/json/array.hpp>

#include <chrono>

namespace pgtorii::admin {

namespace {

namespace json = boost::json;

json::object watchdog_node_json(const ha::watchdog_node_status& member,
                                const ha::watchdog_report& report)
{
    return {{"id", member.id},
            {"host", json_text(member.hostname)},
            {"pgpool_port", member.pgpool_port},
            {"wd_port", member.wd_port},
            {"priority", member.priority},
            {"state", json_text(name_of(member.state))},
            {"is_local", member.id == report.self},
            {"is_witness", member.is_witness},
            {"trouble",
             json_optional(!member.problem_reason.empty(), json_text(member.problem_reason))}};
}

}  // namespace

runtime::awaitable<web_response> get_watchdog(web_call& call)
{
    const auto report = call.service.proxy.watchdog();
    const std::chrono::duration<double> left = report.lease_left(clock::now());
    json::array members;
    for (const auto& each : report.members) members.push_back(watchdog_node_json(each, report));
    const auto or_null = [](const std::string& text) {
        return json_optional(!text.empty(), json_text(text));
    };
    co_return json_response(
        json::object{{"is_on", report.is_on},
                     {"leader", json_optional(report.leader >= 0, report.leader)},
                     {"why_no_leader", or_null(report.why_leaderless)},
                     {"term", report.term},
                     {"quorum", json_text(name_of(report.quorum))},
                     {"votes_needed", report.votes_needed},
                     {"lease_left_seconds", json_optional(left.count() > 0, left.count())},
                     {"address", or_null(report.delegate_ip)},
                     {"has_address", report.is_escalated && !report.delegate_ip.empty()},
                     {"address_trouble", or_null(report.address_failure)},
                     {"members", std::move(members)}});
}

runtime::awaitable<web_response> hand_over_leadership(web_call& call)
{
    auto& proxy = call.service.proxy;
    // Don't wait for the handover if the client connected to the virtual IP: no response can be
    // sent from that address once it has moved.
    const auto address = config::ip_address::parse(proxy.settings()->delegate_ip);
    const bool waits = !address || call.request.local_address != address;
    co_return response_of(co_await proxy.hand_over(waits));
}

}  // namespace pgtorii::admin
