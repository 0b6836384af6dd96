// REST: sessions, pools, and what keeps sessions on their connections.

#include "admin/rest/web_json.hpp"
#include "admin/rest/web_routes.hpp"
#include "ha/view/number_text.hpp"

#include <boost/json/array.hpp>

#include <map>
#include <utility>

namespace pgtorii::admin {

namespace {

namespace json = boost::json;
using runtime::awaitable;

/// What a census finds of one user in one database.
struct pool_sum {
    std::map<core::session_activity, std::size_t> clients;
    std::map<int, std::pair<std::size_t, std::size_t>> links;  // by node: in use, and idle
};

json::string state_text(core::session_activity activity)
{
    switch (activity) {
    case core::session_activity::logging_in: return "logging in";
    case core::session_activity::serving: return "active";
    case core::session_activity::idle: return "idle";
    case core::session_activity::idle_in_transaction: return "idle in transaction";
    case core::session_activity::leaving: return "leaving";
    }
    return "";
}

json::object session_of(const core::session_facts& each)
{
    json::array servers;
    for (const auto& link : each.links)
        servers.push_back(json::object{{"server", link.node}, {"backend_pid", link.backend_pid}});
    return {{"pid", each.pid},
            {"user", json_text(each.user)},
            {"database", json_text(each.database)},
            {"application_name", json_text(each.application_name)},
            {"client", json_text(each.client_host)},
            {"client_port", each.client_port},
            {"state", state_text(each.activity)},
            {"since", json_time(each.began_at)},
            {"idle_seconds", each.idle_duration.count()},
            {"connections", std::move(servers)},
            {"statement", json_text(each.statement)}};
}

web_answer not_counted()
{
    return web_error(503, "could not collect the session list");
}

json::object pool_of(const std::pair<std::string, std::string>& key, const pool_sum& sum)
{
    const auto count = [&sum](core::session_activity which) {
        const auto found = sum.clients.find(which);
        return found == sum.clients.end() ? std::size_t{0} : found->second;
    };
    json::array links;
    for (const auto& [node, counts] : sum.links) {
        links.push_back(
            json::object{{"server", node}, {"in_use", counts.first}, {"idle", counts.second}});
    }
    using enum core::session_activity;
    return {{"database", json_text(key.first)},
            {"user", json_text(key.second)},
            {"active_clients", count(serving) + count(leaving)},
            {"idle_clients", count(idle)},
            {"idle_in_transaction_clients", count(idle_in_transaction)},
            {"connections", std::move(links)}};
}

}  // namespace

awaitable<web_answer> get_pools(web_call& call)
{
    const auto everybody = co_await call.house.gate.cluster()->take_census();
    if (!everybody) co_return not_counted();
    std::map<std::pair<std::string, std::string>, pool_sum> sums;
    for (const auto& each : everybody->sessions) {
        if (each.activity == core::session_activity::logging_in) continue;
        auto& sum = sums[{each.database, each.user}];
        ++sum.clients[each.activity];
        for (const auto& link : each.links) ++sum.links[link.node].first;
    }
    for (const auto& each : everybody->parked)
        ++sums[{each.database, each.user}].links[each.link.node].second;
    json::array pools;
    for (const auto& [key, sum] : sums) pools.push_back(pool_of(key, sum));
    co_return json_answer(json::object{
        {"waiting_clients", call.house.gate.cluster()->count_links().waiting_sessions},
        {"pools", std::move(pools)},
    });
}

awaitable<web_answer> get_sessions(web_call& call)
{
    std::size_t limit = 1'000;
    if (const auto asked = call.request.query.find("limit"); asked != call.request.query.end()) {
        const auto number = ha::number_from<std::size_t>(asked->second, 10);
        if (!number || *number > 100'000)
            co_return web_error(400, "limit must be a number up to 100000");
        limit = *number;
    }
    const auto everybody = co_await call.house.gate.cluster()->take_census();
    if (!everybody) co_return not_counted();
    json::array sessions;
    for (const auto& each : everybody->sessions) {
        if (sessions.size() == limit) break;
        sessions.push_back(session_of(each));
    }
    co_return json_answer(
        json::object{{"total", everybody->sessions.size()}, {"sessions", std::move(sessions)}});
}

awaitable<web_answer> get_pins(web_call& call)
{
    json::array pins;
    for (const auto& each : call.house.gate.cluster()->pins()) {
        pins.push_back(json::object{{"user", json_text(each.user)},
                                    {"database", json_text(each.database)},
                                    {"application_name", json_text(each.application_name)},
                                    {"client", json_text(each.client)},
                                    {"reason", json_text(each.why)},
                                    {"since", json_time(each.since)}});
    }
    co_return json_answer(json::object{{"pins", std::move(pins)}});
}

}  // namespace pgtorii::admin
