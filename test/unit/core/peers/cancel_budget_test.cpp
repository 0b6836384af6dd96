#include "core/peers/cancel_budget.hpp"

#include <catch2/catch.hpp>

#include <string>

TEST_CASE("Unsuccessful cancel requests use up the budget of their address first")
{
    using pgtorii::core::cancel_budget;
    cancel_budget budget;
    pgtorii::clock::time_point now{std::chrono::hours{1}};
    const auto take_all = [&](const std::string& host) {
        int count = 0;
        while (budget.take(host, now)) ++count;
        return count;
    };
    SECTION("the budget refills with time")
    {
        CHECK(take_all("192.0.2.1") == cancel_budget::address_burst);
        now += 30 * cancel_budget::address_interval;
        CHECK(take_all("192.0.2.1") == 30);
        now += std::chrono::hours{1};
        CHECK(take_all("192.0.2.1") == cancel_budget::address_burst);
    }
    SECTION("successful requests are free")
    {
        for (int i = 0; i < 2 * cancel_budget::total_burst; ++i) {
            REQUIRE(budget.take("192.0.2.1", now));
            budget.refund("192.0.2.1");
        }
    }
    SECTION("an IPv6 network is one address")
    {
        take_all("2001:db8::1");
        CHECK(take_all("2001:db8::2") == 0);
        CHECK(take_all("2001:db8:0:1::1") == cancel_budget::address_burst);
    }
    SECTION("a hundred addresses leave room for another, and the total is bounded")
    {
        int total = 0;
        for (int i = 0; i < 256; ++i) {
            const int count = take_all("192.0.2." + std::to_string(i));
            if (i == 100) CHECK(count == cancel_budget::reserved_burst);
            total += count;
        }
        CHECK(total == cancel_budget::total_burst);
    }
}
