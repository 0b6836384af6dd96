#include "ha/monitor/check_schedule.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii;
using namespace pgtorii::ha;
using namespace std::chrono_literals;

namespace {

constexpr clock::time_point start{1h};
constexpr auto never = clock::time_point::max();

check_schedule looked_at_for(clock::duration length)
{
    check_schedule schedule;
    schedule.begin(start);
    schedule.end(start + length);
    return schedule;
}

}  // namespace

TEST_CASE("The first look is due at once, whatever the pause")
{
    const check_schedule schedule;
    CHECK(schedule.due(std::nullopt) <= start);
    CHECK(schedule.due(10s) <= start);
}

TEST_CASE("The pause counts from the end of a look, and may change meanwhile")
{
    const auto schedule = looked_at_for(2s);
    CHECK(schedule.due(10s) == start + 12s);
    CHECK(schedule.due(1s) == start + 3s);
    CHECK(schedule.due(std::nullopt) == never);
}

TEST_CASE("Reports make a look due, at most ten a second")
{
    auto schedule = looked_at_for(1ms);
    schedule.on_report();
    schedule.on_report();
    CHECK(schedule.due(10s) == start + 100ms);
    CHECK(schedule.due(std::nullopt) == start + 100ms);
    CHECK(schedule.due(0s) == start + 1ms);

    CHECK(schedule.begin(start + 100ms));
    schedule.end(start + 101ms);
    CHECK(schedule.due(10s) == start + 101ms + 10s);
}

TEST_CASE("A report during a look asks for another one")
{
    check_schedule schedule;
    CHECK_FALSE(schedule.begin(start));
    schedule.on_report();
    schedule.end(start + 5s);
    CHECK(schedule.due(10s) == start + 100ms);  // due already
    CHECK(schedule.begin(start + 5s));
}

TEST_CASE("A replication check moves to the health check before it, and is hardly ever late")
{
    const login_sharing sharing{4s, 10s};
    const auto due = start + 10s;
    CHECK_FALSE(sharing.uses_login(due, due - 3750ms));
    CHECK(sharing.uses_login(due, due - 3749ms));
    CHECK(sharing.own_login_at(due, due + 500ms) == due + 1s);
    CHECK(sharing.own_login_at(due, due + 501ms) == due);

    SECTION("it leaves out a health check if the next one is late only by its login")
    {
        const login_sharing frequent{1s, 2s};
        CHECK_FALSE(frequent.uses_login(due, due - 990ms));
        CHECK(frequent.own_login_at(due, due + 10ms) == due + 510ms);
        CHECK(frequent.uses_login(due, due + 20ms));
    }
    SECTION("but does not wait for one that hangs")
    {
        CHECK(sharing.own_login_at(due, due - 1s) == due);
    }
    SECTION("and keeps its period if health checks are rare")
    {
        const login_sharing rare{1h, 10s};
        CHECK_FALSE(rare.uses_login(due, due - 10s));
        CHECK(rare.own_login_at(due, due + 6s) == due);
    }
}

TEST_CASE("A probe that is requested in advance is routine, and one for the present is not")
{
    auto schedule = looked_at_for(1ms);
    schedule.request(start + 1s, start + 2ms);
    schedule.request(start + 1s, start + 1001ms);
    CHECK(schedule.due(10s) == start + 1s);
    CHECK(schedule.is_routine());

    SECTION("any probe settles it")
    {
        schedule.begin(start + 990ms);
        schedule.request(start + 1s, start + 991ms);
        schedule.end(start + 992ms);
        CHECK(schedule.due(10s) == start + 992ms + 10s);
    }
    SECTION("an urgent request comes first")
    {
        schedule.request(start + 500ms, start + 500ms);
        CHECK(schedule.due(10s) == start + 500ms);
        CHECK_FALSE(schedule.is_routine());
    }
}
