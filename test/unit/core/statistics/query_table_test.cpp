#include "core/statistics/query_table.hpp"

#include "test/unit/rounds.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <random>
#include <vector>

using namespace pgtorii;
using namespace pgtorii::core;
using namespace std::chrono_literals;

namespace {

const clock::time_point table_start = clock::time_point{} + 1000h;

query_table::handle entry_for(query_table& table, std::uint64_t fingerprint,
                              clock::time_point now = table_start, const std::string& user = "ann",
                              const std::string& login = {})
{
    const auto& login_user = login.empty() ? user : login;
    const query_table::key key{fingerprint, query_table::owner_of(login_user, user, "shop")};
    auto known = table.find(key);
    return known ? std::move(known)
                 : table.insert(key, {fingerprint, login_user, user, "shop", "SELECT $1"}, now);
}

void count_call(const query_table::handle& entry, clock::duration time)
{
    entry->row.counts.add(execution_kind::standby, 1, time);
}

bool has_row(const query_table& table, std::uint64_t fingerprint)
{
    return std::ranges::any_of(table.report().rows, [&](const query_row& row) {
        return row.identity->fingerprint == fingerprint;
    });
}

}  // namespace

TEST_CASE("A million distinct statements displace neither a slow, a frequent nor a running one")
{
    query_table table{256 * 1024};
    count_call(entry_for(table, 1), 2s);
    for (int i = 0; i < 1000; ++i)
        entry_for(table, 2)->row.counts.add(execution_kind::cache, 1, {});
    const auto running = entry_for(table, 3);
    for (std::uint64_t i = 0; i < pgtorii::test::rounds(1'000'000U); ++i)
        count_call(entry_for(table, 10 + i, table_start + i * 100us), 200us);
    count_call(running, 1ms);
    const auto report = table.report();
    CHECK(report.bytes <= report.bytes_max);
    CHECK(report.rows.size() + report.evictions == pgtorii::test::rounds(1'000'000U) + 3);
    CHECK((has_row(table, 1) && has_row(table, 2) && has_row(table, 3)));
}

TEST_CASE("A statement that was costly long ago is eventually evicted")
{
    query_table table{64 * 1024};
    count_call(entry_for(table, 1), 2s);
    for (std::uint64_t i = 0; i < 10'000; ++i)
        count_call(entry_for(table, 10 + i, table_start + i * 1min), 200us);
    CHECK_FALSE(has_row(table, 1));
}

TEST_CASE("Running statements never take the table over its bound, and survive a reset")
{
    query_table table{16 * 1024};
    std::vector<query_table::handle> running;
    for (std::uint64_t i = 1; i <= 100; ++i) running.push_back(entry_for(table, i));
    CHECK_FALSE(running.back());
    CHECK(table.report().bytes <= 16 * 1024);
    count_call(running.front(), 1s);
    table.reset();
    CHECK(table.report().rows.empty());
    count_call(running.front(), 1ms);
    REQUIRE(table.report().rows.size() == 1);
    CHECK(table.report().rows.front().counts.total_time == 1ms);
    running.clear();
    table.resize(0);
    CHECK(table.report().bytes == 0);
}

TEST_CASE("Reports are summed over workers, sorted by time, and filtered by the login")
{
    query_table first{64 * 1024};
    query_table second{64 * 1024};
    count_call(entry_for(first, 1), 2ms);
    count_call(entry_for(second, 1), 2ms);
    count_call(entry_for(second, 1, table_start, "ann", "guest"), 2ms);
    count_call(entry_for(second, 1, table_start, "bob"), 5ms);
    const std::vector parts{first.report(), second.report()};
    const auto all = sum_reports(parts);
    REQUIRE(all.rows.size() == 2);
    CHECK(all.rows[0].identity->user == "ann");
    CHECK(all.rows[0].counts.calls() == 3);
    CHECK(all.rows[1].counts.total_time == 5ms);
    const auto own = sum_reports(parts, {{"guest", "ann"}});
    REQUIRE(own.rows.size() == 1);
    CHECK(own.rows[0].counts.calls() == 1);
}

TEST_CASE("The p99 is at most a quarter above the exact one")
{
    std::mt19937_64 random{GENERATE(range(0U, 200U))};
    const auto scale = std::exp2(std::uniform_real_distribution{8.0, 37.0}(random));
    std::exponential_distribution times_ns{1 / scale};
    std::vector<clock::duration> times(1 + random() % 500);
    query_counts halves[2];
    for (auto& each : times) {
        each = std::chrono::nanoseconds{static_cast<std::int64_t>(times_ns(random))};
        halves[random() % 2].add(on_primary(routing::reason::row_lock), 0, each);
    }
    const auto sum = halves[0] += halves[1];
    std::ranges::sort(times);
    const auto exact = times[(times.size() * 99 + 99) / 100 - 1];
    CHECK(sum.p99_time() >= exact);
    CHECK(sum.p99_time() <= exact + exact / 4 + 5us);
    CHECK(sum.primary_reason() == routing::reason::row_lock);
}
