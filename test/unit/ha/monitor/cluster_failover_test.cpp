#include "test/unit/ha/monitor/cluster_world.hpp"

#include <catch2/catch.hpp>

// Tests how failovers change cluster_state, and which nodes stay detached afterward.

using namespace pgtorii;
using namespace pgtorii::ha;
using namespace pgtorii::ha::test;

namespace {

observation streaming_standby_probe(int node, std::uint32_t timeline = 1)
{
    auto seen = standby(node, timeline);
    seen.facts.is_receiving = true;
    return seen;
}

world streaming_cluster(cluster_config config = three_nodes())
{
    world cluster{std::move(config)};
    cluster.see_all({primary(0), streaming_standby_probe(1), streaming_standby_probe(2)});
    return cluster;
}

bool serves(const world& cluster, int node)
{
    return cluster.node(node).status != node_status::down;
}

}  // namespace

TEST_CASE("A failed standby stays detached until it is attached")
{
    auto config = three_nodes();
    config.keeps_lost_away = true;
    auto cluster = streaming_cluster(config);
    cluster.see_all({absent(1), streaming_standby_probe(1)});
    CHECK_FALSE(serves(cluster, 1));
    CHECK_FALSE(cluster.ask(admin_request::kind::attach, 1).has_value());
    CHECK(serves(cluster, 1));

    SECTION("a primary is reattached as soon as it responds, unless it was replaced")
    {
        cluster.see(absent(0));
        CHECK(cluster.view().primary == -1);
        cluster.see(primary(0));
        CHECK(cluster.view().primary == 0);
    }
}

TEST_CASE("auto_failback attaches a standby when it streams, and delays a flapping one")
{
    auto config = three_nodes();
    config.keeps_lost_away = config.has_auto_failback = true;
    config.auto_failback_interval = 60s;
    auto cluster = streaming_cluster(config);
    cluster.see_all({absent(1), cut_off(1)});
    CHECK_FALSE(serves(cluster, 1));
    cluster.see(streaming_standby_probe(1));
    CHECK(serves(cluster, 1));
    cluster.pass(1s);
    cluster.see_all({absent(1), streaming_standby_probe(1)});
    CHECK_FALSE(serves(cluster, 1));
    cluster.pass(40s);
    cluster.see_all({absent(1), streaming_standby_probe(1)});
    cluster.pass(59s);
    cluster.see(streaming_standby_probe(1));
    CHECK_FALSE(serves(cluster, 1));
    cluster.pass(1s);
    cluster.see(streaming_standby_probe(1));
    CHECK(serves(cluster, 1));
    cluster.pass(60s);
    cluster.see_all({absent(1), streaming_standby_probe(1)});
    CHECK(serves(cluster, 1));
}

TEST_CASE("A switchover holds back new transactions without marking the primary down")
{
    auto cluster = streaming_cluster();
    auto record = cluster.state.decided();
    record.plan = {.step = plan_step::leaving, .is_switchover = true, .candidate = 1};
    cluster.state.on_record(record, cluster.at());
    CHECK(cluster.view().primary == -1);
    CHECK(cluster.view().leaving == 0);
    CHECK(serves(cluster, 0));
    record.plan = {};
    cluster.state.on_record(record, cluster.at());
    CHECK(cluster.view().primary == 0);
    CHECK(cluster.view().leaving == -1);
}

TEST_CASE("Several servers behind one address are known by their start times")
{
    auto cluster = streaming_cluster();
    const auto start = [&cluster](const char* time) {
        auto seen = streaming_standby_probe(1);
        seen.facts.start_time = time;
        cluster.see(std::move(seen));
        return cluster.node(1).is_several;
    };
    cluster.log();
    CHECK_FALSE(start("100"));
    CHECK_FALSE(start("100"));
    CHECK_FALSE(start("200"));  // a restart
    CHECK_FALSE(start("200"));
    CHECK(cluster.log().empty());
    CHECK(start("100"));
    CHECK(start("300"));
    CHECK(cluster.node(1).replication_delay == 0);
    CHECK(cluster.log() ==
          std::vector<std::string>{"node 1 (server1:5432) is the address of several servers"});
}

TEST_CASE("A standby that does not follow the new primary is marked as being on an old timeline")
{
    auto cluster = streaming_cluster();
    cluster.see_all({absent(0), primary(1, 2)});
    CHECK(cluster.view().primary == 1);
    CHECK(cluster.node(2).is_astray);
    cluster.see(streaming_standby_probe(2, 2));
    CHECK_FALSE(cluster.node(2).is_astray);
}
