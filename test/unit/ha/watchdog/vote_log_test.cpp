#include "ha/watchdog/vote_log.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii::ha;
using namespace std::chrono_literals;

TEST_CASE("A server that only this watchdog node cannot reach is logged once")
{
    vote_log vote_logger{2s};
    const pgtorii::clock::time_point start{100s};
    const auto message_for_vote = [&](bool missed, bool is_down, pgtorii::clock::duration after) {
        const auto opinion = is_down ? server_opinion::down : server_opinion::unconfirmed;
        const auto texts = vote_logger.on_own_vote(1, missed, opinion, start + after);
        return texts.empty() ? std::string{} : texts.front().message;
    };
    CHECK(message_for_vote(false, false, 0s).empty());
    CHECK_THAT(message_for_vote(true, false, 0s),
               Catch::Contains("building consensus for request"));
    CHECK(message_for_vote(true, false, 1s).empty());
    SECTION("the other nodes reach it")
    {
        CHECK_THAT(message_for_vote(true, false, 2s),
                   Catch::Contains("changed to quarantine node request"));
        CHECK(message_for_vote(true, false, 9s).empty());
        CHECK(message_for_vote(false, false, 10s).empty());
        CHECK_THAT(message_for_vote(true, false, 11s),
                   Catch::Contains("building consensus for request"));
    }
    SECTION("the other nodes cannot reach it either")
    {
        CHECK(message_for_vote(true, true, 9s).empty());
    }
}

TEST_CASE("The leader logs each failover vote once")
{
    vote_log vote_logger{2s};
    REQUIRE(vote_logger.on_vote(1, 0, true, false).size() == 1);
    CHECK_THAT(vote_logger.on_vote(2, 0, true, false).front().detail,
               Catch::Contains("failover request noted"));
    CHECK(vote_logger.on_vote(1, 0, true, false).empty());
    CHECK(vote_logger.on_vote(1, 0, false, false).empty());
    CHECK(vote_logger.on_vote(1, 0, true, true).empty());
}
