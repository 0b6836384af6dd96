// REST: sessions, pools and the sessions that are pinned to a server connection.

#include "admin/rest/web_json.hpp"
#include "admin/rest/web_routes.hpp"

#include <boost/json/array.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>
#include <variant>

namespace pgtorii::admin {

namespace {

namespace json = boost::json;
using runtime::awaitable;

/// A node ID, or else the host of a defined name.
using link_place = std::variant<int, std::string>;

link_place place_of_link(const core::link_facts& link, bool is_defined)
{
    return is_defined ? link_place{link.host} : link_place{link.node};
}

json::object json_of_place(const link_place& place)
{
    if (const auto* const node = std::get_if<int>(&place)) return json::object{{"server", *node}};
    return json::object{{"server", nullptr}, {"host", json_text(std::get<std::string>(place))}};
}

/// The client and server connection counts of one database and user.
struct pool_sum {
    std::map<core::session_activity, std::size_t> clients;
    std::size_t waiting_count = 0;
    // The numbers of server connections in use and idle.
    std::map<link_place, std::pair<std::size_t, std::size_t>> links;
};

// Returns the name of the resource that a session waits for, or null.
json::value json_of_wait(core::session_wait wait)
{
    switch (wait) {
    case core::session_wait::none: break;
    case core::session_wait::pool: return "pool";
    case core::session_wait::pause: return "pause";
    case core::session_wait::server: return "server";
    }
    return nullptr;
}

json::object session_of(const core::session_facts& each)
{
    json::array servers;
    for (const auto& link : each.links) {
        auto server = json_of_place(place_of_link(link, each.is_defined));
        server["backend_pid"] = link.backend_pid;
        servers.push_back(std::move(server));
    }
    return {{"pid", each.pid},
            {"user", json_text(each.user)},
            {"database", json_text(each.pool_name())},
            {"application_name", json_text(each.application_name)},
            {"client", json_text(each.client_host)},
            {"client_port", each.client_port},
            {"state", json_text(name_of(each.activity))},
            {"state_since", json_time(std::chrono::system_clock::now() - each.state_time)},
            {"state_seconds", json_seconds(each.state_time)},
            {"waiting_for", json_of_wait(each.wait)},
            {"holding_seconds", json_optional(each.has_pool_slot, json_seconds(each.hold_time))},
            {"transaction_seconds",
             json_optional(each.transaction_time.count() > 0, json_seconds(each.transaction_time))},
            {"pin_reason", json_optional(!each.pin_reason.empty(), json_text(each.pin_reason))},
            {"since", json_time(each.began_at)},
            {"idle_seconds", each.idle_duration.count()},
            {"connections", std::move(servers)},
            {"statement", json_text(each.statement)},
            {"last_statement", json_text(each.last_statement)}};
}

web_response session_list_error()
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
    for (const auto& [place, counts] : sum.links) {
        auto server = json_of_place(place);
        server["in_use"] = counts.first;
        server["idle"] = counts.second;
        links.push_back(std::move(server));
    }
    using enum core::session_activity;
    return {{"database", json_text(key.first)},
            {"user", json_text(key.second)},
            {"active_clients", count(serving) + count(leaving)},
            {"idle_clients", count(idle)},
            {"idle_in_transaction_clients", count(idle_in_transaction)},
            {"waiting_clients", sum.waiting_count},
            {"connections", std::move(links)}};
}

awaitable<web_response> signal_session(web_call& call, core::session_signal what)
{
    const auto pid = static_cast<std::uint32_t>(call.id);
    const auto snapshot = co_await call.service.proxy.databases()->list_sessions();
    if (!snapshot) co_return session_list_error();
    // Sessions that are logging in have no pid yet.
    if (pid == 0 || std::ranges::count(snapshot->sessions, pid, &core::session_facts::pid) == 0)
        co_return web_error(404, fmt::format("session {} does not exist", pid));
    call.service.proxy.cluster()->signal_session(pid, what);
    co_return response_of(std::nullopt);
}

}  // namespace

awaitable<web_response> get_pools(web_call& call)
{
    const auto snapshot = co_await call.service.proxy.databases()->list_sessions();
    if (!snapshot) co_return session_list_error();
    std::map<std::pair<std::string, std::string>, pool_sum> sums;
    for (const auto& each : snapshot->sessions) {
        const bool is_waiting = each.wait == core::session_wait::pool;
        if (each.activity == core::session_activity::logging_in && !is_waiting) continue;
        auto& sum = sums[{each.pool_name(), each.user}];
        if (is_waiting) ++sum.waiting_count;
        ++sum.clients[each.activity];
        for (const auto& link : each.links) ++sum.links[place_of_link(link, each.is_defined)].first;
    }
    for (const auto& each : snapshot->parked)
        ++sums[{each.database, each.user}].links[place_of_link(each.link, each.is_defined)].second;
    json::array pools;
    for (const auto& [key, sum] : sums) pools.push_back(pool_of(key, sum));
    co_return json_response(json::object{
        {"waiting_clients", call.service.proxy.databases()->count_waits().waiting_sessions},
        {"pools", std::move(pools)},
    });
}

awaitable<web_response> get_sessions(web_call& call)
{
    const auto limit = limit_of(call.request);
    if (!limit) co_return invalid_limit();
    const auto order = call.request.query.find("order");
    const bool has_order = order != call.request.query.end();
    if (has_order && order->second != "pool") co_return web_error(400, "order must be pool");
    auto snapshot = co_await call.service.proxy.databases()->list_sessions();
    if (!snapshot) co_return session_list_error();
    if (has_order) std::ranges::sort(snapshot->sessions, core::precedes_in_pool);
    json::array sessions;
    for (const auto& each : snapshot->sessions) {
        if (sessions.size() == *limit) break;
        sessions.push_back(session_of(each));
    }
    co_return json_response(
        json::object{{"total", snapshot->sessions.size()}, {"sessions", std::move(sessions)}});
}

awaitable<web_response> cancel_session(web_call& call)
{
    return signal_session(call, core::session_signal::cancel);
}

awaitable<web_response> terminate_session(web_call& call)
{
    return signal_session(call, core::session_signal::terminate);
}

awaitable<web_response> get_pins(web_call& call)
{
    json::array pins;
    for (const auto& each : call.service.proxy.cluster()->pins()) {
        pins.push_back(json::object{{"user", json_text(each.user)},
                                    {"database", json_text(each.database)},
                                    {"application_name", json_text(each.application_name)},
                                    {"client", json_text(each.client)},
                                    {"reason", json_text(each.why)},
                                    {"since", json_time(each.since)}});
    }
    co_return json_response(json::object{{"pins", std::move(pins)}});
}

}  // namespace pgtorii::admin
