// REST: the status page, metrics, and the liveness and readiness probes.

#include "admin/metrics/metrics.hpp"
#include "admin/rest/embedded_files.hpp"
#include "admin/rest/web_balancing.hpp"
#include "admin/rest/web_json.hpp"
#include "admin/rest/web_routes.hpp"
#include "admin/show/node_names.hpp"
#include "config/parameters/database_names.hpp"
#include "core/options/command_line.hpp"

#include <boost/json/array.hpp>
#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::admin {

namespace {

using runtime::awaitable;

constexpr std::string_view plain_text = "text/plain; charset=utf-8";

/// Returns why the managed cluster cannot serve, or an empty string if it can or there is none.
std::string_view why_cluster_not_ready(const web_service& service)
{
    if (config::has_only_definitions(*service.proxy.settings())) return "";
    const auto& view = *service.proxy.cluster()->view();
    if (view.main_node() < 0) return "no server is up";
    if (view.is_valid(view.primary) &&
        view.nodes[static_cast<std::size_t>(view.primary)].is_failing)
        return "the primary is failing health checks";
    const bool has_primaries =
        service.proxy.settings()->backend_clustering_mode != config::clustering_mode::raw;
    if (has_primaries && view.primary < 0 && view.leaving < 0) return "no primary is known";
    return "";
}

/// Returns why this instance is not ready for new clients, or an empty string if it is.
std::string_view why_not_ready(const web_service& service)
{
    if (service.proxy.availability() == ha::availability::draining) return "draining";
    if (service.proxy.availability() == ha::availability::stopping) return "stopping";
    if (const auto why = why_cluster_not_ready(service); !why.empty()) return why;
    return service.problem_monitor.are_logins_blocked() ? "clients cannot log in" : "";
}

boost::json::array json_of(const web_service& service, const std::vector<problems::problem>& items)
{
    boost::json::array all;
    for (const auto& each : items) {
        const auto message =
            each.node < 0 ? each.message
                          : fmt::format("node {} ({}): {}", each.node,
                                        node_name_of(*service.proxy.cluster()->view(), each.node),
                                        each.message);
        all.push_back(boost::json::object{{"code", json_text(each.code)},
                                          {"severity", json_text(each.severity_name())},
                                          {"node", json_optional(each.node >= 0, each.node)},
                                          {"message", json_text(message)},
                                          {"detail", json_text(each.detail)},
                                          {"hint", json_text(each.hint)},
                                          {"since", json_time(each.since)}});
    }
    return all;
}

}  // namespace

awaitable<web_response> get_liveness(web_call&)
{
    co_return web_response{.body = "ok\n", .type = plain_text};
}

awaitable<web_response> get_readiness(web_call& call)
{
    const auto why = why_not_ready(call.service);
    if (why.empty()) co_return web_response{.body = "ok\n", .type = plain_text};
    co_return web_response{.status = 503, .body = std::string{why} + "\n", .type = plain_text};
}

awaitable<web_response> get_instance_readiness(web_call& call)
{
    web_response answer{.status = 503, .body = "ok\n", .type = plain_text};
    switch (call.service.proxy.availability()) {
    case ha::availability::serving: answer.status = 200; break;
    case ha::availability::draining: answer.body = "draining\n"; break;
    case ha::availability::starting: answer.body = "starting\n"; break;
    case ha::availability::stopping: answer.body = "stopping\n"; break;
    }
    co_return answer;
}

awaitable<web_response> drain(web_call& call)
{
    const auto* const flag = call.body.if_contains("drain");
    if (flag && !flag->is_bool()) co_return web_error(400, "\"drain\" must be true or false");
    call.service.proxy.set_draining(!flag || flag->get_bool());
    co_return response_of(std::nullopt);
}

awaitable<web_response> get_overview(web_call& call)
{
    namespace json = boost::json;
    using enum core::session_activity;
    const auto& proxy = call.service.proxy;
    const auto& stats = proxy.cluster()->figures();
    std::uint64_t queries = 0;
    std::uint64_t transactions = 0;
    for (const auto& each : stats.databases()) {
        queries += each.queries;
        transactions += each.transactions;
    }
    const auto listed = json_of(call.service, call.service.problem_monitor.refresh());
    json::array routes;
    for (int i = 0; i < static_cast<int>(routing::reason::local_command); ++i) {
        const auto why = static_cast<routing::reason>(i);
        const auto count = stats.reason_count(why);
        if (count == 0) continue;
        routes.push_back(json::object{{"reason", json_text(routing::name_of(why))},
                                      {"why", json_text(routing::text_of(why))},
                                      {"queries", count}});
    }
    co_return json_response(json::object{
        {"version", core::pgtorii_version},
        {"ready", why_not_ready(call.service).empty()},
        {"degraded", !listed.empty()},
        {"problems", listed},
        {"notices", json_of(call.service, call.service.problem_monitor.notices())},
        {"clients", json::object{{"logging_in", stats.session_count(logging_in)},
                                 {"active", stats.session_count(serving)},
                                 {"idle", stats.session_count(idle)},
                                 {"idle_in_transaction", stats.session_count(idle_in_transaction)},
                                 {"waiting", proxy.databases()->count_waits().waiting_sessions}}},
        {"paused", !proxy.databases()->paused_names().empty()},
        {"queries", queries},
        {"transactions", transactions},
        {"routes", std::move(routes)},
        {"load_balancing", load_balancing_of(*proxy.settings(), stats.recent_server_time())}});
}

awaitable<web_response> get_problems(web_call& call)
{
    auto& monitor = call.service.problem_monitor;
    co_return json_response(
        boost::json::object{{"problems", json_of(call.service, monitor.refresh())},
                            {"notices", json_of(call.service, monitor.notices())}});
}

awaitable<web_response> get_cache(web_call& call)
{
    namespace json = boost::json;
    const auto cache = core::report_of(call.service.proxy.cluster()->cache());
    json::array misses;
    for (std::size_t i = 0; i < cache.misses.size(); ++i) {
        const auto why = static_cast<routing::cache_refusal>(i);
        if (cache.misses[i] == 0) continue;
        misses.push_back(json::object{{"reason", json_text(routing::name_of(why))},
                                      {"why", json_text(routing::text_of(why))},
                                      {"reads", cache.misses[i]}});
    }
    co_return json_response(json::object{{"enabled", cache.is_on},
                                         {"since", json_time(cache.began)},
                                         {"hits", cache.hits},
                                         {"misses", std::move(misses)},
                                         {"results", cache.store.count},
                                         {"bytes", cache.store.bytes},
                                         {"bytes_max", cache.store.bytes_max},
                                         {"evictions", cache.store.evicted_count}});
}

awaitable<web_response> invalidate_cache(web_call& call)
{
    auto* const cache = call.service.proxy.cluster()->cache();
    if (!cache) co_return web_error(409, "query cache is not enabled");
    cache->invalidate_all();
    co_return response_of(std::nullopt);
}

awaitable<web_response> get_metrics(web_call& call)
{
    constexpr std::string_view type = "text/plain; version=0.0.4; charset=utf-8";
    const auto& proxy = call.service.proxy;
    const auto format = call.request.query.find("format");
    if (format == call.request.query.end())
        co_return web_response{.body = metrics_of(proxy, call.service.problem_monitor.refresh(),
                                                  call.service.problem_monitor.notices(),
                                                  call.access >= web_access_level::read),
                               .type = type};
    if (format->second != "pgpool2") co_return web_error(400, "format must be pgpool2");
    const scrape current_scrape{.number = ++call.service.scrape_count, .began = clock::now()};
    const auto snapshot = co_await call.service.proxy.cluster()->list_sessions();
    if (!snapshot) co_return web_error(503, "could not collect the session list");
    co_return web_response{.body = pgpool2_metrics_of(proxy, *snapshot, current_scrape),
                           .type = type};
}

awaitable<web_response> get_page(web_call&)
{
    web_response page{.body = std::string{status_page}, .type = "text/html; charset=utf-8"};
    page.fields.emplace_back("Content-Security-Policy",
                             "default-src 'none'; script-src 'unsafe-inline'; style-src "
                             "'unsafe-inline'; connect-src 'self'; img-src data:; "
                             "frame-ancestors 'none'; base-uri 'none'; form-action 'none'");
    co_return page;
}

awaitable<web_response> get_api_document(web_call&)
{
    co_return web_response{.body = std::string{api_document}};
}

}  // namespace pgtorii::admin
