// REST: the statistics of statements.

#include "admin/rest/web_json.hpp"
#include "admin/rest/web_routes.hpp"

#include <boost/json/array.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <vector>

namespace pgtorii::admin {

namespace {

using core::query_counts;
using runtime::awaitable;

struct query_order {
    std::string_view name;
    double (*value_of)(const query_counts&);
};

constexpr query_order query_orders[] = {
    {"total", [](const query_counts& counts) { return json_seconds(counts.total_time); }},
    {"p99", [](const query_counts& counts) { return json_seconds(counts.p99_time()); }},
    {"wait", [](const query_counts& counts) { return json_seconds(counts.wait_time); }},
    {"calls", [](const query_counts& counts) { return static_cast<double>(counts.calls()); }},
    {"errors", [](const query_counts& counts) { return static_cast<double>(counts.errors()); }},
    {"primary",
     [](const query_counts& counts) { return static_cast<double>(counts.primary_calls()); }},
};

boost::json::object query_of(const core::query_row& row)
{
    const auto& counts = row.counts;
    const auto reason = counts.primary_reason();
    const auto why = reason.value_or(routing::reason{});
    return {{"database", json_text(row.identity->database)},
            {"user", json_text(row.identity->user)},
            {"fingerprint", fmt::format("{:016x}", row.identity->fingerprint)},
            {"query", row.identity->text},
            {"calls", counts.calls()},
            {"errors", counts.errors()},
            {"rows", counts.rows},
            {"total_seconds", json_seconds(counts.total_time)},
            {"mean_seconds", json_seconds(counts.mean_time())},
            {"p99_seconds", json_seconds(counts.p99_time())},
            {"max_seconds", json_seconds(counts.max_time)},
            {"wait_seconds", json_seconds(counts.wait_time)},
            {"primary_calls", counts.primary_calls()},
            {"standby_calls", counts.count(core::execution_kind::standby)},
            {"cache_calls", counts.count(core::execution_kind::cache)},
            {"primary_reason", json_optional(reason.has_value(), json_text(routing::name_of(why)))},
            {"primary_why", json_optional(reason.has_value(), json_text(routing::text_of(why)))}};
}

}  // namespace

awaitable<web_response> get_queries(web_call& call)
{
    const auto limit = limit_of(call.request);
    if (!limit) co_return invalid_limit();
    const auto parameter = call.request.query.find("order");
    const auto* const order =
        parameter == call.request.query.end()
            ? query_orders
            : std::ranges::find(query_orders, parameter->second, &query_order::name);
    if (order == std::end(query_orders))
        co_return web_error(400, "order must be total, p99, wait, calls, errors or primary");
    const auto report = co_await call.service.proxy.cluster()->report_queries();
    if (!report) co_return web_error(503, "could not collect the query statistics");

    std::vector<std::pair<double, const core::query_row*>> ranked;
    for (const auto& row : report->rows) ranked.emplace_back(-order->value_of(row.counts), &row);
    std::ranges::sort(ranked);  // equal values stay in the order of their total time
    ranked.resize(std::min(ranked.size(), *limit));
    boost::json::array queries;
    for (const auto& [value, row] : ranked) queries.push_back(query_of(*row));
    co_return json_response(boost::json::object{{"enabled", report->bytes_max > 0},
                                                {"since", json_time(report->since)},
                                                {"total", report->rows.size()},
                                                {"evictions", report->evictions},
                                                {"bytes", report->bytes},
                                                {"bytes_max", report->bytes_max},
                                                {"queries", std::move(queries)}});
}

awaitable<web_response> reset_queries(web_call& call)
{
    call.service.proxy.cluster()->reset_queries();
    co_return response_of(std::nullopt);
}

}  // namespace pgtorii::admin
