#include "admin/rest/web_routes.hpp"

#include "admin/rest/web_json.hpp"
#include "config/text/odd_character.hpp"
#include "config/text/secret.hpp"
#include "core/base/ascii.hpp"
#include "ha/view/number_text.hpp"

#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>
#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <charconv>

namespace pgtorii::admin {

namespace {

using enum web_access_level;

constexpr web_route routes[] = {
    {"GET", "/", none, &get_page},
    {"GET", "/livez", none, &get_liveness},
    {"GET", "/readyz", none, &get_readiness},
    {"GET", "/readyz/instance", none, &get_instance_readiness},
    {"GET", "/openapi.json", none, &get_api_document},
    {"GET", "/metrics", read, &get_metrics},
    {"GET", "/api/overview", read, &get_overview},
    {"GET", "/api/problems", read, &get_problems},
    {"GET", "/api/servers", read, &get_servers},
    {"GET", "/api/events", read, &get_events},
    {"GET", "/api/watchdog", read, &get_watchdog},
    {"GET", "/api/pools", read, &get_pools},
    {"GET", "/api/sessions", read, &get_sessions},
    {"GET", "/api/queries", read, &get_queries},
    {"GET", "/api/pins", read, &get_pins},
    {"GET", "/api/samples", read, &get_samples},
    {"GET", "/api/cache", read, &get_cache},
    {"GET", "/api/parameters", read, &get_parameters},
    {"POST", "/api/route", read, &explain_statement},
    {"POST", "/api/servers/{id}/attach", act, &attach_server, "attach node"},
    {"POST", "/api/servers/{id}/detach", act, &detach_server, "detach node"},
    {"POST", "/api/servers/{id}/promote", act, &promote_server, "promote node"},
    {"POST", "/api/servers/{id}/recover", act, &recover_server, "recover node"},
    {"POST", "/api/switchover", act, &switch_over, "check or perform a switchover"},
    {"POST", "/api/sessions/{id}/cancel", act, &cancel_session, "cancel the statement of session"},
    {"POST", "/api/sessions/{id}/terminate", act, &terminate_session, "terminate session"},
    {"POST", "/api/queries/reset", act, &reset_queries, "reset the query statistics"},
    {"POST", "/api/failover/pause", act, &pause_failover, "pause automatic failover"},
    {"POST", "/api/failover/resume", act, &resume_failover, "resume automatic failover"},
    {"POST", "/api/watchdog/handover", act, &hand_over_leadership, "hand over the leadership"},
    {"POST", "/api/watchdog/serve-alone", act, &serve_alone, "serve without a quorum"},
    {"POST", "/api/reload", act, &reload_parameters, "reload the configuration"},
    {"POST", "/api/cache/forget", act, &invalidate_cache, "invalidate the query cache"},
    {"POST", "/api/barrier", act, &await_barrier, "wait for a barrier"},
    {"POST", "/api/drain", act, &drain, "drain"},
};

/// The routes that a witness (a watchdog node that only votes) serves, because they need no
/// backend.
constexpr std::string_view witness_paths[] = {"/api/problems", "/livez", "/api/watchdog",
                                              "/api/reload"};

/// Returns true if `path` matches `pattern`, and stores the value of {id} in `id`.
bool matches(std::string_view pattern, std::string_view path, int& id)
{
    constexpr std::string_view mark = "{id}";
    const auto at = pattern.find(mark);
    if (at == std::string_view::npos) return pattern == path;
    if (!path.starts_with(pattern.substr(0, at))) return false;
    path.remove_prefix(at);
    const auto [end, failure] = std::from_chars(path.data(), path.data() + path.size(), id);
    return failure == std::errc{} && id >= 0 &&
           std::string_view{end, path.data() + path.size()} == pattern.substr(at + mark.size());
}

/// Parses the body as a JSON object. An empty body counts as an empty object.
std::optional<boost::json::object> read_body(const web_request& request)
{
    if (request.body.empty()) return boost::json::object{};
    boost::system::error_code failure;
    auto read = boost::json::parse({request.body.data(), request.body.size()}, failure);
    if (failure || !read.is_object()) return std::nullopt;
    return std::move(read.get_object());
}

}  // namespace

std::span<const web_route> web_routes()
{
    return routes;
}

found_route find_route(const web_request& request)
{
    // HEAD is GET without its body.
    const auto method = request.method == "HEAD" ? std::string_view{"GET"} : request.method;
    std::string allowed;
    for (const auto& each : routes) {
        int id = -1;
        if (!matches(each.path, request.path, id)) continue;
        // Load balancers probe by OPTIONS, as HAProxy does by default.
        const bool is_probe = each.path.starts_with("/readyz") || each.path == "/livez";
        if (each.method == method || (is_probe && method == "OPTIONS")) return {&each, id};
        allowed = is_probe               ? "GET, HEAD, OPTIONS"
                  : each.method == "GET" ? "GET, HEAD"
                                         : each.method;
    }
    if (allowed.empty())
        return {.refusal =
                    web_error(404, "path not found: see /openapi.json for the available paths")};
    auto refusal =
        web_error(405, fmt::format("method not allowed: this path accepts only {}", allowed));
    refusal.fields.emplace_back("Allow", allowed);
    return {.refusal = std::move(refusal)};
}

runtime::awaitable<web_response> serve_call(web_service& service, const web_route& route, int id,
                                            const web_request& request, web_access_level access)
{
    if (!service.proxy.cluster() && std::ranges::count(witness_paths, route.path) == 0)
        co_return response_of(core::witness_refusal());
    web_call call{.service = service, .request = request, .id = id, .access = access, .body = {}};
    if (route.method == "POST") {
        // Require JSON against request forgery: a cross-site HTML form cannot send this content
        // type.
        const auto type = lower_case(request.content_type);
        if (!request.body.empty() && !type.starts_with("application/json"))
            co_return web_error(415, "request body must have content type application/json");
        auto body = read_body(request);
        if (!body) co_return web_error(400, "request body is not a JSON object");
        call.body = std::move(*body);
    }
    co_return co_await route.serve(call);
}

boost::json::value json_time(std::chrono::system_clock::time_point when)
{
    if (when == std::chrono::system_clock::time_point{}) return nullptr;
    const auto seconds = std::chrono::floor<std::chrono::seconds>(when);
    return json_text(fmt::format("{:%Y-%m-%dT%H:%M:%SZ}", fmt::gmtime(seconds)));
}

std::optional<std::size_t> limit_of(const web_request& request)
{
    const auto parameter = request.query.find("limit");
    if (parameter == request.query.end()) return 1'000;
    const auto number = ha::number_from<std::size_t>(parameter->second, 10);
    if (!number || *number > 100'000) return std::nullopt;
    return number;
}

web_response invalid_limit()
{
    return web_error(400, "limit must be a number up to 100000");
}

web_response json_response(const boost::json::value& what)
{
    return {.body = boost::json::serialize(what) + "\n"};
}

web_response response_of(const ha::outcome& outcome)
{
    if (outcome)
        return web_error(409, outcome->message, config::without_passwords(outcome->detail));
    return json_response(boost::json::object{{"done", true}});
}

}  // namespace pgtorii::admin
