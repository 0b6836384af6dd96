#include "ha/watchdog/client_port_votes.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii;
using namespace std::chrono_literals;

namespace {

constexpr clock::time_point begun{1h};
constexpr int failures_max = 3;

ha::client_port_votes fresh_votes()
{
    return {failures_max, 30s};
}

}  // namespace

TEST_CASE(
    "A client port counts as unresponsive after the configured number of consecutive failures")
{
    auto votes = fresh_votes();
    CHECK_FALSE(votes.result_for(1).has_value());
    votes.on_failure(1);
    votes.on_failure(1);
    CHECK_FALSE(votes.result_for(1).has_value());
    votes.on_answer(1);
    CHECK(votes.result_for(1) == true);
    for (int count = 0; count < failures_max; ++count) votes.on_failure(1);
    CHECK(votes.result_for(1) == false);
    votes.on_answer(1);
    CHECK(votes.result_for(1) == true);
}

TEST_CASE("A watchdog node with an unresponsive client port steps down for a responsive one")
{
    auto votes = fresh_votes();
    votes.on_peer_result(1, "Connection refused", begun);
    SECTION("it stays eligible while no other node responds")
    {
        CHECK(votes.ineligible_reason(begun).empty());
        votes.on_failure(1);
        CHECK(votes.ineligible_reason(begun).empty());
    }
    votes.on_answer(1);
    CHECK(votes.ineligible_reason(begun) ==
          "its client port does not respond to watchdog node 1: Connection refused");
    SECTION("it is eligible again when its port responds")
    {
        votes.on_peer_result(1, "", begun + 1s);
        CHECK(votes.ineligible_reason(begun + 1s).empty());
    }
    SECTION("it stays eligible if its port responds to another node")
    {
        votes.on_peer_result(2, "", begun);
        CHECK(votes.ineligible_reason(begun).empty());
    }
    SECTION("it is eligible again when the report expires")
    {
        CHECK_FALSE(votes.ineligible_reason(begun + 29s).empty());
        CHECK(votes.ineligible_reason(begun + 30s).empty());
    }
}
