#include "admin/show/console_tables.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii;
using namespace pgtorii::admin;
using namespace std::chrono_literals;

TEST_CASE("Averages cover the time since the second-to-last sample")
{
    const auto begun = clock::now();
    const auto after = [](std::uint64_t queries, std::chrono::microseconds time) {
        return stats_period::counts{{.name = "app", .queries = queries, .query_time = time}};
    };
    stats_period period;
    CHECK(period.averages(after(1, 1us), begun).empty());
    period.take(after(100, 1s), begun);
    period.take(after(500, 2s), begun + 30s);
    const auto seen = period.averages(after(700, 4s), begun + 60s).at("app");
    CHECK(seen.queries == 10);          // per second
    CHECK(seen.query_time == 5'000);    // microseconds per query
    CHECK(seen.transaction_time == 0);  // there was no transaction
}

TEST_CASE("The averages of a new database start from zero at the sample")
{
    const auto begun = clock::now();
    stats_period period;
    period.take({}, begun);
    CHECK(period.averages({{.name = "new", .queries = 20}}, begun + 10s).at("new").queries == 2);
}
