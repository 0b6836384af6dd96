// Tests how health checks and replication checks together determine the status of a server.

#include "ha/monitor/cluster_state.hpp"

#include "test/unit/ha/monitor/cluster_world.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii;
using namespace pgtorii::ha;
using namespace pgtorii::ha::test;

namespace {

using lines = std::vector<std::string>;

world checked_cluster(cluster_config config = with_health_check(three_nodes()))
{
    world cluster(std::move(config));
    cluster.see_all({primary(0), standby(1), standby(2)});
    for (int node = 0; node < 3; ++node) cluster.check(standby(node));
    cluster.log();
    return cluster;
}

observation after_session_error(observation seen)
{
    seen.was_reported = true;
    return seen;
}

}  // namespace

TEST_CASE("Without health checks, the replication check detects a failed server")
{
    world cluster;
    cluster.see_all({primary(0), standby(1), standby(2)});
    CHECK_FALSE(cluster.state.pause_until_next_check(1));
    CHECK(cluster.node(1).answers);
    cluster.see(absent(1));
    CHECK(cluster.node(1).status == node_status::down);
}

TEST_CASE("With health checks, a failed replication check does not mark a server down")
{
    auto cluster = checked_cluster();
    CHECK(*cluster.state.pause_until_next_look(1) == 10s);
    CHECK(*cluster.state.pause_until_next_check(1) == 20s);
    cluster.see(absent(1));
    CHECK(cluster.node(1).is_valid());
    CHECK(cluster.node(1).answers);
    CHECK(*cluster.state.pause_until_next_check(1) == 0s);  // a health check is due at once

    SECTION("the health check succeeds while the replication check keeps failing")
    {
        cluster.check(standby(1));
        CHECK(*cluster.state.pause_until_next_check(1) == 20s);
        CHECK(cluster.log().empty());
        for (int i = 0; i < 3; ++i) {
            cluster.see(absent(1));
            cluster.check(standby(1));
        }
        CHECK(cluster.log() == lines{"replication check failed on node 1 (server1:5432)"});
        CHECK(cluster.node(1).is_valid());
    }
    SECTION("the health check fails too")
    {
        cluster.check(absent(1));
        CHECK(cluster.node(1).status == node_status::down);
        CHECK(cluster.node(1).why_down == down_reason::unreachable);
        CHECK_FALSE(cluster.node(1).answers);
        CHECK(cluster.log() == lines{"node 1 (server1:5432) is down"});
    }
}

TEST_CASE(
    "A failed server is reattached when both the replication check and the health check succeed")
{
    auto cluster = checked_cluster();
    cluster.check(absent(1));
    REQUIRE(cluster.node(1).status == node_status::down);
    CHECK(cluster.state.skips_check(1));
    CHECK(*cluster.state.pause_until_next_look(1) == 1s);
    CHECK(*cluster.state.pause_until_next_check(1) == 20s);
    cluster.log();

    cluster.see(absent(1));
    CHECK(cluster.state.skips_check(1));
    cluster.see(standby(1));
    CHECK(cluster.node(1).status == node_status::down);
    CHECK_FALSE(cluster.state.skips_check(1));
    CHECK(*cluster.state.pause_until_next_check(1) == 0s);

    SECTION("it stays down while the health check fails")
    {
        cluster.check(absent(1));
        CHECK(cluster.node(1).status == node_status::down);
        CHECK(cluster.state.skips_check(1));
        cluster.see(standby(1));
        cluster.check(refused(1, "57P03"));
        CHECK(cluster.node(1).status == node_status::down);
        cluster.see(standby(1));
    }
    cluster.check(standby(1));
    CHECK(cluster.node(1).status == node_status::up);
    CHECK(cluster.log() == lines{"node 1 (server1:5432) is up"});
    CHECK(*cluster.state.pause_until_next_check(1) == 20s);
}

TEST_CASE("Health checks are retried as configured")
{
    auto config = with_health_check(three_nodes());
    config.nodes[1].failure_count_max = 2;
    config.nodes[1].retry_delay = 3s;
    auto cluster = checked_cluster(config);
    cluster.check(absent(1));
    CHECK(*cluster.state.pause_until_next_check(1) == 3s);
    cluster.see(absent(1));
    CHECK(*cluster.state.pause_until_next_check(1) == 3s);  // a retry is already scheduled
    cluster.check(absent(1));
    CHECK(cluster.node(1).is_valid());

    SECTION("the third consecutive failure marks the server down")
    {
        cluster.check(absent(1));
        CHECK(cluster.node(1).status == node_status::down);
        const auto check_counts = cluster.state.statistics(1);
        CHECK(check_counts.total_count == 2);
        CHECK(check_counts.fail_count == 1);
        CHECK(check_counts.retry_count == 2);
    }
    SECTION("a success between them ends the check")
    {
        cluster.check(standby(1));
        CHECK(*cluster.state.pause_until_next_check(1) == 20s);
        const auto check_counts = cluster.state.statistics(1);
        CHECK(check_counts.success_count == 2);
        CHECK(check_counts.fail_count == 0);
        CHECK(check_counts.retry_count_max == 2);
        cluster.check(absent(1));
        CHECK(cluster.node(1).is_valid());
    }
    SECTION("one failure suffices after a session has reported an error")
    {
        cluster.check(standby(1));
        cluster.check(after_session_error(absent(1)));
        CHECK(cluster.node(1).status == node_status::down);
        CHECK(cluster.state.statistics(1).fail_count == 1);
    }
}

TEST_CASE("A server that refuses a health check is alive, but a rejected login counts as failed")
{
    auto cluster = checked_cluster();
    const auto sqlstate = GENERATE("53300", "28P01", "28000", "3D000");
    cluster.check(refused(1, sqlstate));
    cluster.check(refused(1, sqlstate));
    CHECK(cluster.node(1).is_valid());
    CHECK_FALSE(cluster.node(1).is_closed);
    CHECK_FALSE(cluster.node(1).answers);
    CHECK(cluster.log() == lines{"node 1 (server1:5432) is alive but rejects the health check"});
    const bool is_full = std::string_view{sqlstate} == "53300";
    CHECK(cluster.state.statistics(1).success_count == (is_full ? 3 : 1));
    CHECK(cluster.state.statistics(1).fail_count == (is_full ? 0 : 2));
    CHECK(cluster.state.evidence().servers[1].health_rejection->sqlstate == sqlstate);
}

TEST_CASE("The latest check of either kind decides whether a server rejects connections")
{
    auto cluster = checked_cluster();
    cluster.check(refused(1, "57P03"));
    CHECK(cluster.node(1).is_closed);
    CHECK(*cluster.state.pause_until_next_look(1) == 1s);
    cluster.see(standby(1));
    CHECK_FALSE(cluster.node(1).is_closed);
    cluster.see(refused(1, "57P03"));
    CHECK(cluster.node(1).is_closed);
    cluster.check(standby(1));
    CHECK_FALSE(cluster.node(1).is_closed);
}

TEST_CASE("A rejected login of the replication check is not a failed health check")
{
    auto cluster = checked_cluster();
    cluster.see(refused(2, "28P01"));
    cluster.see(refused(2, "28P01"));
    CHECK(cluster.log() == lines{"replication check failed on node 2 (server2:5432)"});
    CHECK(cluster.node(2).is_valid());
    CHECK(cluster.node(2).answers);
}

TEST_CASE("A primary that fails its health check can be replaced")
{
    auto cluster = checked_cluster();
    cluster.check(absent(0));
    CHECK(cluster.view().primary == -1);
    CHECK(*cluster.state.pause_until_next_look(1) == 1s);
    cluster.see(primary(1, 2));
    CHECK(cluster.view().primary == 1);
    cluster.see(primary(0, 1));
    cluster.check(primary(0));
    CHECK(cluster.node(0).why_down == down_reason::stale_timeline);
}

TEST_CASE("A node that must not fail over is checked, counted and never down")
{
    auto config = with_health_check(three_nodes());
    config.nodes[2].disallow_failover = true;
    auto cluster = checked_cluster(config);
    for (int i = 0; i < 3; ++i) cluster.check(after_session_error(absent(2)));
    CHECK(cluster.node(2).is_valid());
    CHECK(*cluster.state.pause_until_next_check(2) == 20s);
    CHECK(cluster.state.statistics(2).fail_count == 3);
}

TEST_CASE("In raw mode a server is reattached even if it rejects the users of the checks")
{
    auto config = three_nodes();
    config.mode = config::clustering_mode::raw;
    const bool is_checked = GENERATE(true, false);
    world cluster(is_checked ? with_health_check(config) : config);
    const auto probe_both = [&](const observation& seen) {
        cluster.see(seen);
        if (is_checked) cluster.check(seen);
    };
    probe_both(refused(0, "28000"));
    CHECK(cluster.view().primary == 0);
    probe_both(absent(0));
    CHECK(cluster.view().primary == -1);
    probe_both(refused(0, "57P03"));
    CHECK(cluster.view().primary == -1);
    probe_both(refused(0, "28000"));
    CHECK(cluster.view().primary == 0);
}

TEST_CASE("A reload enables and disables health checks")
{
    world cluster;
    cluster.see_all({primary(0), standby(1), absent(2)});
    cluster.state.on_configuration(with_health_check(three_nodes()), cluster.at());
    CHECK(*cluster.state.pause_until_next_check(1) == 20s);
    cluster.see(standby(2));
    CHECK(cluster.node(2).status == node_status::down);
    SECTION("a failed server must pass its first health check")
    {
        cluster.check(standby(2));
    }
    SECTION("a failed server needs no health check once they are disabled again")
    {
        cluster.state.on_configuration(three_nodes(), cluster.at());
        CHECK_FALSE(cluster.state.pause_until_next_check(2));
        cluster.see(standby(2));
    }
    CHECK(cluster.node(2).status == node_status::up);
}

TEST_CASE("A lost host counts as alive until its last reply, and a stopped server until its first "
          "refusal")
{
    auto cluster = checked_cluster();
    const auto alive_at = [&] { return cluster.state.evidence().servers[1].progress.alive_at; };
    const auto first = alive_at();
    cluster.pass(5s);
    cluster.check(standby(1));
    const auto checked = alive_at();
    CHECK(checked >= first + 5s);
    cluster.pass(4s);
    auto ended = absent(1);
    ended.failure = error_code{ECONNREFUSED, boost::system::system_category()};
    SECTION("the process has ended")
    {
        cluster.see(ended);
        CHECK(alive_at() >= checked + 4s);
    }
    SECTION("the host is lost, and returns without its server")
    {
        auto lost = absent(1);
        lost.failure = errc::connect_late;
        cluster.see(lost);
        cluster.check(ended);
        CHECK(alive_at() == checked);
    }
}
