#include "core/statistics/session_stats.hpp"

#include <catch2/catch.hpp>

#include <fmt/format.h>

using namespace pgtorii;
using namespace pgtorii::core;
using namespace std::chrono_literals;

TEST_CASE("The statistics of all workers are summed")
{
    session_stats board{2};
    board.of_worker(0).of(session_activity::idle).add();
    board.of_worker(1).of(session_activity::idle).add();
    board.of_worker(1).slot_waits.add(5ms);
    board.of_pool("app", "ann", 0).queries.add(3);
    board.of_pool("app", "bob", 1).queries.add(4);
    CHECK(board.session_count(session_activity::idle) == 2);
    CHECK(board.slot_waits().total() == 1);
    REQUIRE(board.databases().size() == 1);
    CHECK(board.databases().front().queries == 7);
}

TEST_CASE(
    "A request counts as busy while it runs, and its duration is recorded only if it is answered")
{
    session_stats board{1};
    const routing::decision why{routing::target::balanced, routing::reason::read_balanced};
    const auto began = clock::now();
    {
        request_timer answered{board.of_worker(0), 1, why, began};
        const request_timer lost{board.of_worker(0), 1, why, began};
        CHECK(board.busy_count(1) == 2);
        answered.finish(began + 2ms);
    }
    CHECK(board.busy_count(1) == 0);
    CHECK(board.units(1, routing::target::balanced).total() == 1);
    CHECK(board.units(1, routing::target::primary).total() == 0);
    CHECK(board.reason_count(routing::reason::read_balanced) == 2);
}

TEST_CASE("Statistics are bounded however many databases there are")
{
    session_stats board{1};
    for (std::size_t i = 0; i < session_stats::database_count_max + 10; ++i)
        board.of_pool(fmt::format("db{}", i), "ann", 0).queries.add();
    const auto all = board.databases();
    CHECK(all.size() == session_stats::database_count_max + 1);
    CHECK(all.front().name.empty());
    CHECK(all.front().queries == 10);
}

TEST_CASE("Users beyond the limit of pools are counted together, and for their database")
{
    session_stats board{1};
    for (std::size_t i = 0; i < session_stats::pool_count_max + 10; ++i) {
        auto& figures = board.of_pool("app", fmt::format("user{}", i), 0);
        figures.queries.add();
        figures.sessions[static_cast<std::size_t>(session_activity::idle)].add();
    }
    const auto all = board.pools();
    CHECK(all.size() == session_stats::pool_count_max + 1);
    CHECK(all.front().user.empty());
    CHECK(all.front().totals.queries == 10);
    CHECK(board.databases().front().queries == session_stats::pool_count_max + 10);
    CHECK(board.session_count(session_activity::idle) == session_stats::pool_count_max + 10);
}
