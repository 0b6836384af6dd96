#include "core/statistics/session_stats.hpp"

#include <catch2/catch.hpp>

#include <fmt/format.h>

using namespace pgtorii;
using namespace pgtorii::core;
using namespace std::chrono_literals;

TEST_CASE("The statistics of all workers are summed")
{
    session_stats all_worker_stats{2};
    all_worker_stats.of_worker(0).of(session_activity::idle).add();
    all_worker_stats.of_worker(1).of(session_activity::idle).add();
    all_worker_stats.of_worker(1).slot_waits.add(5ms);
    all_worker_stats.of_pool("app", "ann", 0).queries.add(3);
    all_worker_stats.of_pool("app", "bob", 1).queries.add(4);
    CHECK(all_worker_stats.session_count(session_activity::idle) == 2);
    CHECK(all_worker_stats.slot_waits().total() == 1);
    REQUIRE(all_worker_stats.databases().size() == 1);
    CHECK(all_worker_stats.databases().front().queries == 7);
}

TEST_CASE(
    "A request counts as busy while it runs, and its duration is recorded only if it is answered")
{
    session_stats all_worker_stats{1};
    const routing::decision why{routing::target::balanced, routing::reason::read_balanced};
    const auto began = clock::now();
    {
        request_timer answered{all_worker_stats.of_worker(0), 1, why, began};
        const request_timer lost{all_worker_stats.of_worker(0), 1, why, began};
        CHECK(all_worker_stats.busy_count(1) == 2);
        answered.finish(began + 2ms);
    }
    CHECK(all_worker_stats.busy_count(1) == 0);
    CHECK(all_worker_stats.request_times(1, routing::target::balanced).total() == 1);
    CHECK(all_worker_stats.request_times(1, routing::target::primary).total() == 0);
    CHECK(all_worker_stats.reason_count(routing::reason::read_balanced) == 2);
}

TEST_CASE("Statistics are bounded however many databases there are")
{
    session_stats all_worker_stats{1};
    for (std::size_t i = 0; i < session_stats::database_count_max + 10; ++i)
        all_worker_stats.of_pool(fmt::format("db{}", i), "ann", 0).queries.add();
    const auto all = all_worker_stats.databases();
    CHECK(all.size() == session_stats::database_count_max + 1);
    CHECK(all.front().name.empty());
    CHECK(all.front().queries == 10);
}

TEST_CASE("Users beyond the limit of pools are counted together, and for their database")
{
    session_stats all_worker_stats{1};
    for (std::size_t i = 0; i < session_stats::pool_count_max + 10; ++i) {
        auto& figures = all_worker_stats.of_pool("app", fmt::format("user{}", i), 0);
        figures.queries.add();
        figures.sessions[static_cast<std::size_t>(session_activity::idle)].add();
    }
    const auto all = all_worker_stats.pools();
    CHECK(all.size() == session_stats::pool_count_max + 1);
    CHECK(all.front().user.empty());
    CHECK(all.front().totals.queries == 10);
    CHECK(all_worker_stats.databases().front().queries == session_stats::pool_count_max + 10);
    CHECK(all_worker_stats.session_count(session_activity::idle) ==
          session_stats::pool_count_max + 10);
}
