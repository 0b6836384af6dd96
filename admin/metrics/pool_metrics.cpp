#include "admin/metrics/pool_metrics.hpp"

#include <algorithm>
#include <chrono>
#include <map>
#include <string_view>
#include <utility>

namespace pgtorii::admin {

namespace {

using pool_name = std::pair<std::string_view, std::string_view>;  // database and user

/// The open server connections ("links") and waiting clients of one database and user.
struct load_sum {
    std::uint64_t link_count = 0;
    std::uint64_t waiting_count = 0;
    clock::duration longest_wait{};
};

double in_seconds(clock::duration time)
{
    return std::chrono::duration<double>{time}.count();
}

std::map<pool_name, load_sum> sum_loads(std::span<const core::pool_counts> pools,
                                        std::span<const core::pool_load> loads)
{
    std::map<pool_name, load_sum> sums;
    for (const auto& each : pools) sums.try_emplace({each.totals.name, each.user});
    for (const auto& each : loads) {
        auto found = sums.find({each.database, each.user});
        if (found == sums.end()) found = sums.find({each.database, ""});
        auto& sum = found == sums.end() ? sums[pool_name{}] : found->second;
        sum.link_count += each.link_count;
        sum.waiting_count += each.waiting_count;
        sum.longest_wait = std::max(sum.longest_wait, each.longest_wait);
    }
    return sums;
}

void add_pool_gauges(metrics_page& page, const std::map<pool_name, load_sum>& sums)
{
    const auto add = [&](std::string_view name, std::string_view help, auto value_of) {
        page.begin(name, "gauge", help);
        for (const auto& [pool, sum] : sums)
            page.add({{"database", pool.first}, {"user", pool.second}}, value_of(sum));
    };
    add("pgtorii_pool_server_connections", "Open connections of a pool to all servers.",
        [](const load_sum& sum) { return sum.link_count; });
    add("pgtorii_pool_waiting_clients", "Clients of a pool that wait for a server connection.",
        [](const load_sum& sum) { return sum.waiting_count; });
    add("pgtorii_pool_max_wait_seconds", "How long the oldest waiting client of a pool has waited.",
        [](const load_sum& sum) { return in_seconds(sum.longest_wait); });
}

void add_pool_counters(metrics_page& page, std::span<const core::pool_counts> pools)
{
    using totals = core::database_counts;
    const auto add = [&](std::string_view name, std::string_view help, auto value_of) {
        page.begin(name, "counter", help);
        for (const auto& each : pools)
            page.add({{"database", each.totals.name}, {"user", each.user}}, value_of(each.totals));
    };
    add("pgtorii_pool_transactions_total", "Completed transactions of a pool.",
        [](const totals& sum) { return sum.transactions; });
    add("pgtorii_pool_queries_total", "Answered queries of a pool.",
        [](const totals& sum) { return sum.queries; });
    add("pgtorii_pool_query_seconds_total", "Time that servers took for the queries of a pool.",
        [](const totals& sum) { return in_seconds(sum.query_time); });
    add("pgtorii_pool_wait_seconds_total", "Time that clients of a pool waited in its queue.",
        [](const totals& sum) { return in_seconds(sum.wait_time); });
}

}  // namespace

void add_longest_wait(metrics_page& page, std::span<const core::pool_load> loads)
{
    clock::duration longest{};
    for (const auto& each : loads) longest = std::max(longest, each.longest_wait);
    page.begin("pgtorii_max_wait_seconds", "gauge",
               "How long the oldest client that waits for a server connection has waited.");
    page.add({}, in_seconds(longest));
}

void add_pools(metrics_page& page, std::span<const core::pool_counts> pools,
               std::span<const core::pool_load> loads)
{
    using enum core::session_activity;
    constexpr std::pair<core::session_activity, std::string_view> states[] = {
        {serving, "active"}, {idle, "idle"}, {idle_in_transaction, "idle_in_transaction"}};
    page.begin("pgtorii_pool_clients", "gauge", "Connected clients of a pool by state.");
    for (const auto& each : pools) {
        for (const auto& [state, word] : states) {
            page.add({{"database", each.totals.name}, {"user", each.user}, {"state", word}},
                     each.sessions[static_cast<std::size_t>(state)]);
        }
    }
    add_pool_gauges(page, sum_loads(pools, loads));
    add_pool_counters(page, pools);
}

}  // namespace pgtorii::admin
