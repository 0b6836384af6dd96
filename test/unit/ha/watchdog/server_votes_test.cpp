#include "ha/watchdog/server_votes.hpp"
#include "ha/watchdog/watchdog_state.hpp"
#include "test/unit/ha/consensus/watchdog_simulator.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii::ha;
using namespace pgtorii::ha::simulation;
using namespace std::chrono_literals;

namespace {

/// Watchdog nodes, three by default, that have a leader and monitor one server.
class voting_cluster : public watchdog_simulator {
public:
    explicit voting_cluster(std::vector<consensus_config> configs = configs_of(3))
        : watchdog_simulator(std::move(configs), 1)
    {
        for (int id = 0; id < count(); ++id) start(id);
        run_for(15 * second);
    }
    void report(int id, server_report::reachability found, std::uint32_t failures = 1,
                std::chrono::milliseconds age = 0ms)
    {
        machine(id).on_reports({{.node = 0, .found = found, .failure_count = failures, .age = age}},
                               local(at(id)));
        run_for(2 * second);
    }
    down_vote_result down_vote_outcome(down_rules rules = {})
    {
        rules.age_max = 10s;
        return count_down_votes(0, machine(leader()), rules, local(at(leader())));
    }
    watchdog_state state_of(int id) { return own_state(machine(id), local(at(id))); }
};

constexpr auto not_seen = server_report::reachability::unreachable;

}  // namespace

TEST_CASE("A server is down when a majority of the watchdog nodes cannot reach it")
{
    voting_cluster three;
    const int leader = three.leader();
    const int other = (leader + 1) % 3;
    three.report(leader, not_seen, 5);
    SECTION("one node is not enough")
    {
        CHECK_FALSE(three.down_vote_outcome().is_down);
        CHECK(three.down_vote_outcome({.failover_require_consensus = false}).is_down);
        CHECK(
            three.down_vote_outcome({.allow_multiple_failover_requests_from_node = true}).is_down);
    }
    SECTION("two nodes are enough")
    {
        three.report(other, not_seen);
        const auto verdict = three.down_vote_outcome();
        CHECK(verdict.is_down);
        CHECK(verdict.votes == 2);
        CHECK(verdict.needed == 2);
    }
    SECTION("a server that refuses is alive")
    {
        three.report(other, server_report::reachability::refuses);
        CHECK_FALSE(three.down_vote_outcome().is_down);
    }
    SECTION("old reports are ignored")
    {
        three.report(other, not_seen, 1, 9s);
        CHECK_FALSE(three.down_vote_outcome().is_down);
    }
    SECTION("without failover_require_consensus only the leader's own report counts")
    {
        three.report(leader, server_report::reachability::answers);
        three.report(other, not_seen);
        CHECK_FALSE(three.down_vote_outcome({.failover_require_consensus = false}).is_down);
        CHECK(three.down_vote_outcome({.failover_when_quorum_exists = false}).is_down);
    }
}

TEST_CASE("With two hosts and a witness, the surviving host alone can declare a server down")
{
    auto configs = configs_of(3);
    configs[2].is_witness = true;
    voting_cluster three{configs};
    const int leader = three.leader();
    three.report(leader, not_seen);
    CHECK_FALSE(three.down_vote_outcome().is_down);
    three.crash(1 - leader);
    three.run_for(12 * second);
    three.report(leader, not_seen);
    CHECK(three.down_vote_outcome().is_down);
}

TEST_CASE("Witnesses do not count toward the majority that declares a server down")
{
    auto configs = configs_of(5);
    configs[3].is_witness = configs[4].is_witness = true;
    voting_cluster five{configs};
    const int leader = five.leader();
    REQUIRE(leader < 3);
    five.report(leader, not_seen);
    CHECK_FALSE(five.down_vote_outcome().is_down);
    five.report((leader + 1) % 3, not_seen);
    CHECK(five.down_vote_outcome()
              .is_down);  // two of three, although an election needs three of five
}

TEST_CASE("Watchdog nodes report the states that Pgpool-II's tools know")
{
    voting_cluster three;
    const int leader = three.leader();
    const int other = (leader + 1) % 3;
    const int last = (leader + 2) % 3;
    CHECK(three.state_of(leader) == watchdog_state::leader);
    CHECK(three.state_of(other) == watchdog_state::standby);
    CHECK(name_of(quorum_of(three.machine(other), three.local(three.at(other)))) == "QUORUM EXIST");
    three.crash(leader);
    three.crash(last);
    three.run_for(15 * second);
    CHECK(three.state_of(other) == watchdog_state::standing);
    const auto present = three.local(three.at(other));
    CHECK(name_of(quorum_of(three.machine(other), present)) == "QUORUM ABSENT");
    for (const auto& each : three.machine(other).peers())
        CHECK(name_of(state_of(each, three.machine(other), present)) == "LOST");
    three.start(last);
    CHECK(three.state_of(last) == watchdog_state::initializing);
}
