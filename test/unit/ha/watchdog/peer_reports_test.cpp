#include "ha/watchdog/peer_reports.hpp"

#include "test/unit/ha/consensus/consensus_world.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii::ha;
using namespace pgtorii::ha::simulation;
using namespace std::chrono_literals;

namespace {

/// What a member sees that has lost its only server.
cluster_evidence lost_server(pgtorii::clock::time_point looked_at)
{
    server_evidence server;
    server.looked_at = looked_at;
    server.is_lost = server.has_failed = true;
    return {.servers = {server}};
}

}  // namespace

TEST_CASE("The leader takes a server for lost when a majority says so")
{
    member_world three{configs_of(3), 1};
    for (int id = 0; id < 3; ++id) three.start(id);
    three.run_for(15 * second);
    const int leader = three.leader();
    REQUIRE(leader >= 0);
    const auto tell = [&](int id) {
        const pgtorii::clock::time_point now{100s};
        three.machine(id).on_reports(reports_of(lost_server(now), now), three.local(three.at(id)));
        three.run_for(2 * second);
    };
    const auto judged = [&](cluster_evidence seen) {
        return judged_sight(std::move(seen), three.machine(leader), {},
                            three.local(three.at(leader)))
            .servers.front();
    };
    tell(leader);
    CHECK_FALSE(judged(lost_server({})).is_lost);
    CHECK_FALSE(judged(lost_server({})).has_failed);
    SECTION("an administrator alone is enough")
    {
        auto seen = lost_server({});
        seen.servers.front().is_detached = true;
        CHECK(judged(seen).is_lost);
    }
    SECTION("a second member makes it two of three")
    {
        tell((leader + 1) % 3);
        CHECK(judged(lost_server({})).is_lost);
        three.run_for(60 * second);  // nobody has looked again
        CHECK_FALSE(judged(lost_server({})).is_lost);
    }
}

TEST_CASE("A standby that most members miss is down for all, the leader included")
{
    member_world three{configs_of(3), 1};
    for (int id = 0; id < 3; ++id) three.start(id);
    three.run_for(15 * second);
    const int leader = three.leader();
    REQUIRE(leader >= 0);
    const int others[] = {(leader + 1) % 3, (leader + 2) % 3};
    const pgtorii::clock::time_point now{100s};
    auto seen = lost_server(now);
    const auto reported = reports_of(seen, now);
    seen.servers.front().is_lost = false;  // by the leader
    const auto missed = [&] {
        return missed_standbys(seen, three.machine(leader), {}, three.local(three.at(leader)));
    };
    const auto tell = [&](int id) {
        three.machine(id).on_reports(reported, three.local(three.at(id)));
        three.run_for(2 * second);
    };
    tell(others[0]);
    CHECK(missed().none());
    tell(others[1]);
    CHECK(missed().count() == 1);
    three.machine(leader).on_missed(missed());
    three.run_for(2 * second);
    CHECK(three.machine(others[0]).missed()[0]);
    seen.primary = 0;
    CHECK(missed().none());
}

TEST_CASE("A leader that alone can't reach the primary knows it, also with a witness")
{
    auto configs = configs_of(3);
    configs[2].is_witness = true;
    member_world three{configs, 1};
    for (int id = 0; id < 3; ++id) three.start(id);
    three.run_for(15 * second);
    const int leader = three.leader();
    REQUIRE(leader >= 0);
    const auto tell = [&](int id, server_report::finding found) {
        three.machine(id).on_reports({{.node = 0, .found = found}}, three.local(three.at(id)));
        three.run_for(second);
    };
    const auto misses = [&] {
        return misses_primary_alone(lost_server({}), 0, three.machine(leader),
                                    three.local(three.at(leader)));
    };
    tell(leader, server_report::finding::unreachable);
    CHECK_FALSE(misses());  // nothing is known of the other one
    tell(1 - leader, server_report::finding::unreachable);
    CHECK_FALSE(misses());
    tell(1 - leader, server_report::finding::answers);
    CHECK(misses());  // it can lead with the vote of the witness
    three.crash(2);
    three.run_for(12 * second);
    tell(1 - leader, server_report::finding::answers);
    CHECK_FALSE(misses());
}
