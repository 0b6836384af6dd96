#pragma once

#include "admin/rest/web_message.hpp"
#include "admin/server/json_text.hpp"
#include "core/base/clock.hpp"
#include "core/runtime/control/executor.hpp"
#include "ha/view/refusal.hpp"

#include <boost/json/object.hpp>
#include <boost/json/value.hpp>

#include <chrono>
#include <optional>
#include <string_view>
#include <utility>

namespace pgtorii::admin {

struct web_call;

/// Returns, for example, "2026-11-22T21:47:30Z", or null for the epoch, which means "never".
boost::json::value json_time(std::chrono::system_clock::time_point when);
/// Returns `value` if it is present, or else null. Parentheses are required here, because braces
/// would construct an array.
template <class Value>
boost::json::value json_optional(bool is_present, Value&& value)
{
    return is_present ? boost::json::value(std::forward<Value>(value))
                      : boost::json::value(nullptr);
}
inline double json_seconds(clock::duration time)
{
    return std::chrono::duration<double>{time}.count();
}
/// Returns the URL parameter `limit`, the maximum number of rows in a response, or nullopt if it is
/// invalid.
std::optional<std::size_t> limit_of(const web_request& request);
web_response invalid_limit();
web_response json_response(const boost::json::value& what);
/// Converts the outcome of a command to status 200, or to 409 with the reason.
web_response response_of(const ha::outcome& outcome);

// The handlers of web_routes(), grouped by source file.

// web_servers.cpp
runtime::awaitable<web_response> get_servers(web_call& call);
runtime::awaitable<web_response> get_events(web_call& call);
runtime::awaitable<web_response> attach_server(web_call& call);
runtime::awaitable<web_response> detach_server(web_call& call);
runtime::awaitable<web_response> recover_server(web_call& call);
runtime::awaitable<web_response> serve_alone(web_call& call);
runtime::awaitable<web_response> pause_failover(web_call& call);
runtime::awaitable<web_response> resume_failover(web_call& call);
runtime::awaitable<web_response> await_barrier(web_call& call);
// web_promotion.cpp
runtime::awaitable<web_response> promote_server(web_call& call);
runtime::awaitable<web_response> switch_over(web_call& call);
// web_watchdog.cpp
runtime::awaitable<web_response> get_watchdog(web_call& call);
runtime::awaitable<web_response> hand_over_leadership(web_call& call);
// web_sessions.cpp
runtime::awaitable<web_response> get_pools(web_call& call);
runtime::awaitable<web_response> get_sessions(web_call& call);
runtime::awaitable<web_response> cancel_session(web_call& call);
runtime::awaitable<web_response> terminate_session(web_call& call);
runtime::awaitable<web_response> get_pins(web_call& call);
runtime::awaitable<web_response> get_cache(web_call& call);
runtime::awaitable<web_response> invalidate_cache(web_call& call);
// web_samples.cpp
runtime::awaitable<web_response> get_samples(web_call& call);
// web_queries.cpp
runtime::awaitable<web_response> get_queries(web_call& call);
runtime::awaitable<web_response> reset_queries(web_call& call);
// web_parameters.cpp
runtime::awaitable<web_response> get_parameters(web_call& call);
runtime::awaitable<web_response> reload_parameters(web_call& call);
runtime::awaitable<web_response> explain_statement(web_call& call);
// web_process.cpp
runtime::awaitable<web_response> get_liveness(web_call& call);
runtime::awaitable<web_response> get_readiness(web_call& call);
runtime::awaitable<web_response> get_overview(web_call& call);
runtime::awaitable<web_response> get_problems(web_call& call);
runtime::awaitable<web_response> get_metrics(web_call& call);
runtime::awaitable<web_response> get_page(web_call& call);
runtime::awaitable<web_response> get_api_document(web_call& call);
runtime::awaitable<web_response> get_instance_readiness(web_call& call);
runtime::awaitable<web_response> drain(web_call& call);

}  // namespace pgtorii::admin
