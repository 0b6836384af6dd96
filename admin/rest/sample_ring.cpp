#include "admin/rest/sample_ring.hpp"

#include <boost/json/array.hpp>

#include <algorithm>
#include <cmath>
#include <utility>

namespace pgtorii::admin {

namespace {

namespace json = boost::json;

/// Three decimals keep the response short.
double to_thousandths(double value)
{
    return std::round(value * 1000) / 1000;
}

double rate_per_second(std::uint64_t before, std::uint64_t after,
                       std::chrono::duration<double> time)
{
    return after < before ? 0 : to_thousandths(static_cast<double>(after - before) / time.count());
}

json::object series_of_server(const std::deque<load_sample>& samples, int id,
                              bool is_lag_in_seconds)
{
    json::array statements(samples.size() - 1);
    json::array lag(samples.size() - 1);
    for (std::size_t i = 0; i + 1 < samples.size(); ++i) {
        const auto& before = samples[i];
        const auto& after = samples[i + 1];
        if (!before.servers.contains(id) || !after.servers.contains(id)) continue;
        const auto& server = after.servers.at(id);
        statements[i] = rate_per_second(before.servers.at(id).statements, server.statements,
                                        after.time - before.time);
        if (server.has_lag && is_lag_in_seconds)
            lag[i] = server.lag_time.count();
        else if (server.has_lag)
            lag[i] = server.lag_bytes;
    }
    return {{"id", id}, {"statements_per_second", std::move(statements)}, {"lag", std::move(lag)}};
}

}  // namespace

void sample_ring::add(load_sample sample)
{
    if (samples_.size() > interval_count_max) samples_.pop_front();
    samples_.push_back(std::move(sample));
}

json::object sample_ring::to_json(clock::time_point now, bool is_lag_in_seconds) const
{
    json::array ages;
    json::array queries;
    json::array waiting;
    json::array waits;
    for (std::size_t i = 0; i + 1 < samples_.size(); ++i) {
        const auto& before = samples_[i];
        const auto& after = samples_[i + 1];
        ages.emplace_back(to_thousandths(std::chrono::duration<double>{now - after.time}.count()));
        queries.emplace_back(
            rate_per_second(before.queries, after.queries, after.time - before.time));
        waiting.emplace_back(after.waiting_clients);
        const auto count = std::max<std::uint64_t>(after.queries - before.queries, 1);
        waits.emplace_back((after.wait_time - before.wait_time).count() /
                           static_cast<double>(count));
    }
    json::array servers;
    if (!samples_.empty()) {
        for (const auto& [id, server] : samples_.back().servers)
            servers.push_back(series_of_server(samples_, id, is_lag_in_seconds));
    }
    return {{"window_seconds", (period * interval_count_max).count()},
            {"age_seconds", std::move(ages)},
            {"queries_per_second", std::move(queries)},
            {"waiting_clients", std::move(waiting)},
            {"wait_seconds_per_query", std::move(waits)},
            {"lag_unit", is_lag_in_seconds ? "seconds" : "bytes"},
            {"servers", std::move(servers)}};
}

}  // namespace pgtorii::admin
