#include "core/login/login_pressure.hpp"

#include <catch2/catch.hpp>

using namespace std::chrono_literals;

TEST_CASE("A login is closed only if its client stalls while others need the room")
{
    const pgtorii::clock::time_point start{1h};
    pgtorii::core::login_pressure pressure;
    for (int i = 0; i < 3; ++i) pressure.begin_wait();
    CHECK_FALSE(pressure.evict(3, start, start + 1h));
    CHECK_FALSE(pressure.evict(2, start, start + 9s));
    SECTION("only the surplus is closed")
    {
        CHECK(pressure.evict(2, start, start + 10s));
        CHECK_FALSE(pressure.evict(2, start, start + 10s));
    }
    SECTION("a backlog shortens the time while it lasts")
    {
        pressure.note_backlog(start + 1s);
        CHECK_FALSE(pressure.evict(3, start, start + 1s));
        CHECK(pressure.evict(3, start, start + 2s));
        CHECK_FALSE(pressure.evict(1, start, start + 3s));
    }
    SECTION("slow clients that succeed extend the time, but with a backlog only up to a bound")
    {
        pressure.note_slow_login(start + 19s);
        CHECK_FALSE(pressure.evict(2, start, start + 20s));
        pressure.note_backlog(start + 20s);
        CHECK_FALSE(pressure.evict(2, start + 11s, start + 20s));
        CHECK(pressure.evict(2, start, start + 20s));
    }
    SECTION("no connection is accepted at twice the limit")
    {
        for (int i = 3; i < 10'000; ++i) pressure.begin_wait();
        CHECK(pressure.is_full(5000));
        pressure.end_wait();
        CHECK_FALSE(pressure.is_full(5000));
    }
}
