// REST: promotion and switchover.

#include "admin/rest/web_json.hpp"
#include "admin/rest/web_routes.hpp"
#include "admin/server/promotion.hpp"
#include "ha/view/cluster_config.hpp"

#include <boost/json/array.hpp>
#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::admin {

namespace {

namespace json = boost::json;
using runtime::awaitable;

json::array pinned_sessions_json(const core::bound_list& bound)
{
    json::array sessions;
    for (const auto& each : bound.sessions) {
        sessions.push_back(json::object{
            {"watchdog_node", json_optional(each.watchdog_node >= 0, each.watchdog_node)},
            {"pid", each.pid},
            {"user", json_text(each.user)},
            {"database", json_text(each.database)},
            {"address", json_text(each.address)},
            {"application", json_text(each.application)},
            {"reason", json_text(each.reason)},
            {"blocking", each.is_blocking},
            {"terminated", each.is_terminated}});
    }
    return sessions;
}

/// Fills `request` from the body, or returns an error. Unknown keys are errors, because a
/// misspelled "dry_run" must not change the primary.
std::optional<web_response> read_switchover(const json::object& body,
                                            core::promotion_request& request)
{
    for (const auto& field : body) {
        const std::string_view name = field.key();
        const auto& value = field.value();
        if (name == "node") {
            error_code failure;
            request.node = value.to_number<int>(failure);
            if (failure) return web_error(400, "\"node\" must be a node id");
            continue;
        }
        bool* const flag = name == "gracefully"  ? &request.is_graceful
                           : name == "terminate" ? &request.terminates
                           : name == "dry_run"   ? &request.is_dry_run
                                                 : nullptr;
        if (!flag) return web_error(400, fmt::format("unrecognized key \"{}\"", name));
        if (!value.is_bool())
            return web_error(400, fmt::format("\"{}\" must be true or false", name));
        *flag = value.get_bool();
    }
    return std::nullopt;
}

}  // namespace

awaitable<web_response> promote_server(web_call& call)
{
    if (call.body.contains("dry_run") || call.body.contains("terminate"))
        co_return web_error(400, R"("dry_run" and "terminate" require POST /api/switchover)");
    const core::promotion_request request{.node = call.id,
                                          .is_graceful = call.body["gracefully"] == true};
    const auto done = co_await promote_node(call.service.proxy, request);
    if (done.warning.empty()) co_return response_of(done.refused);
    co_return json_response(json::object{{"done", true}, {"warning", json_text(done.warning)}});
}

awaitable<web_response> switch_over(web_call& call)
{
    core::promotion_request request{.is_switchover_only = true};
    if (auto invalid = read_switchover(call.body, request)) co_return std::move(*invalid);
    const auto result = co_await promote_node(call.service.proxy, request);
    const auto& unresponsive = result.bound.unresponsive_nodes;
    json::object body{
        {"done", !result.refused && !request.is_dry_run},
        {"old_primary", json_optional(result.old_primary >= 0, result.old_primary)},
        {"candidate", json_optional(result.candidate >= 0, result.candidate)},
        {"sessions", pinned_sessions_json(result.bound)},
        {"silent_watchdog_nodes", json::array(unresponsive.begin(), unresponsive.end())}};
    if (result.refused) {
        body["error"] = json_text(result.refused->message);
        body["detail"] = json_text(result.refused->detail);
    } else {
        const auto& settings = *call.service.proxy.settings();
        body["rejoined_by"] = nullptr;
        if (!settings.pcp_rejoin_user.empty()) body["rejoined_by"] = "pgtorii-rejoin.service";
        if (!settings.follow_primary_command.empty())
            body["rejoined_by"] = "follow_primary_command";
        if (!settings.restart_command.empty()) body["rejoined_by"] = "restart_command";
        if (ha::cluster_config_of(settings).failover.asks_patroni) body["rejoined_by"] = "Patroni";
    }
    auto answer = json_response(body);
    if (result.refused) answer.status = 409;
    co_return answer;
}

}  // namespace pgtorii::admin
