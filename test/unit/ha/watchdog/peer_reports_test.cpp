#include "ha/watchdog/peer_reports.hpp"

#include "test/unit/ha/consensus/watchdog_simulator.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii::ha;
using namespace pgtorii::ha::simulation;
using namespace std::chrono_literals;

namespace {

/// Returns the evidence of a watchdog node that cannot reach its only server.
cluster_evidence lost_server(pgtorii::clock::time_point probed_at)
{
    server_evidence server;
    server.probed_at = probed_at;
    server.is_lost = server.has_failed = true;
    return {.servers = {server}};
}

}  // namespace

TEST_CASE("The leader considers a server down when a majority reports it unreachable")
{
    watchdog_simulator three{configs_of(3), 1};
    for (int id = 0; id < 3; ++id) three.start(id);
    three.run_for(15 * second);
    const int leader = three.leader();
    REQUIRE(leader >= 0);
    const auto send_report = [&](int id) {
        const pgtorii::clock::time_point now{100s};
        three.machine(id).on_reports(reports_of(lost_server(now), now), three.local(three.at(id)));
        three.run_for(2 * second);
    };
    const auto server_after_votes = [&](cluster_evidence seen) {
        return apply_peer_votes(std::move(seen), three.machine(leader), {},
                                three.local(three.at(leader)))
            .servers.front();
    };
    send_report(leader);
    CHECK_FALSE(server_after_votes(lost_server({})).is_lost);
    CHECK_FALSE(server_after_votes(lost_server({})).has_failed);
    SECTION("an administrator alone is enough")
    {
        auto seen = lost_server({});
        seen.servers.front().is_detached = true;
        CHECK(server_after_votes(seen).is_lost);
    }
    SECTION("a second node makes a majority")
    {
        send_report((leader + 1) % 3);
        CHECK(server_after_votes(lost_server({})).is_lost);
        three.run_for(60 * second);  // the reports expire
        CHECK_FALSE(server_after_votes(lost_server({})).is_lost);
    }
}

TEST_CASE("A standby that a majority cannot reach is down for all nodes, including the leader")
{
    watchdog_simulator three{configs_of(3), 1};
    for (int id = 0; id < 3; ++id) three.start(id);
    three.run_for(15 * second);
    const int leader = three.leader();
    REQUIRE(leader >= 0);
    const int others[] = {(leader + 1) % 3, (leader + 2) % 3};
    const pgtorii::clock::time_point now{100s};
    auto seen = lost_server(now);
    const auto reported = reports_of(seen, now);
    seen.servers.front().is_lost = false;  // the leader still reaches the server
    const auto unreachable_servers = [&] {
        return unreachable_standbys(seen, three.machine(leader), {}, three.local(three.at(leader)));
    };
    const auto send_report = [&](int id) {
        three.machine(id).on_reports(reported, three.local(three.at(id)));
        three.run_for(2 * second);
    };
    send_report(others[0]);
    CHECK(unreachable_servers().none());
    send_report(others[1]);
    CHECK(unreachable_servers().count() == 1);
    three.machine(leader).set_unreachable(unreachable_servers());
    three.run_for(2 * second);
    CHECK(three.machine(others[0]).unreachable_servers()[0]);
    seen.primary = 0;
    CHECK(unreachable_servers().none());
}

TEST_CASE("A leader detects that only it cannot reach the primary, also with a witness")
{
    auto configs = configs_of(3);
    configs[2].is_witness = true;
    watchdog_simulator three{configs, 1};
    for (int id = 0; id < 3; ++id) three.start(id);
    three.run_for(15 * second);
    const int leader = three.leader();
    REQUIRE(leader >= 0);
    const auto send_report = [&](int id, server_report::reachability found) {
        three.machine(id).on_reports({{.node = 0, .found = found}}, three.local(three.at(id)));
        three.run_for(second);
    };
    const auto only_leader_lacks_primary = [&] {
        return only_peers_reach_primary(lost_server({}), 0, three.machine(leader),
                                        three.local(three.at(leader)));
    };
    send_report(leader, server_report::reachability::unreachable);
    CHECK_FALSE(only_leader_lacks_primary());  // the other node has not reported yet
    send_report(1 - leader, server_report::reachability::unreachable);
    CHECK_FALSE(only_leader_lacks_primary());
    send_report(1 - leader, server_report::reachability::answers);
    CHECK(only_leader_lacks_primary());  // the other node can lead with the vote of the witness
    three.crash(2);
    three.run_for(12 * second);
    send_report(1 - leader, server_report::reachability::answers);
    CHECK(only_leader_lacks_primary());  // and with the vote of the leader
    CHECK_FALSE(quorum_reaches(0, three.machine(leader), three.local(three.at(leader))));
}

TEST_CASE("While a health check is retried, the report has the age of the last answer")
{
    const pgtorii::clock::time_point now{100s};
    server_evidence server;
    server.progress.answered_at = now - 7s;
    server.probed_at = now - 1s;
    server.is_absent = true;
    CHECK(reports_of({.servers = {server}}, now).front().age == 7s);
    server.is_lost = true;
    CHECK(reports_of({.servers = {server}}, now).front().age == 1s);
}
