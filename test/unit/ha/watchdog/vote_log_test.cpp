#include "ha/watchdog/vote_log.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii::ha;
using namespace std::chrono_literals;

TEST_CASE("The log tells once of a server that this member alone can't reach")
{
    vote_log talk{2s};
    const pgtorii::clock::time_point start{100s};
    const auto told = [&](bool missed, bool is_down, pgtorii::clock::duration after) {
        const auto opinion = is_down ? server_opinion::down : server_opinion::unconfirmed;
        const auto texts = talk.on_own(1, missed, opinion, start + after);
        return texts.empty() ? std::string{} : texts.front().message;
    };
    CHECK(told(false, false, 0s).empty());
    CHECK_THAT(told(true, false, 0s), Catch::Contains("building consensus for request"));
    CHECK(told(true, false, 1s).empty());
    SECTION("the others reach it")
    {
        CHECK_THAT(told(true, false, 2s), Catch::Contains("changed to quarantine node request"));
        CHECK(told(true, false, 9s).empty());
        CHECK(told(false, false, 10s).empty());
        CHECK_THAT(told(true, false, 11s), Catch::Contains("building consensus for request"));
    }
    SECTION("they don't")
    {
        CHECK(told(true, true, 9s).empty());
    }
}

TEST_CASE("The leader notes each vote once")
{
    vote_log talk{2s};
    REQUIRE(talk.on_vote(1, 0, true, false).size() == 1);
    CHECK_THAT(talk.on_vote(2, 0, true, false).front().detail,
               Catch::Contains("failover request noted"));
    CHECK(talk.on_vote(1, 0, true, false).empty());
    CHECK(talk.on_vote(1, 0, false, false).empty());
    CHECK(talk.on_vote(1, 0, true, true).empty());
}
