#include "test/unit/ha/failover/running_world.hpp"

#include <catch2/catch.hpp>

// Specific failover scenarios. failover_simulation_test.cpp runs random ones.

using namespace pgtorii;
using namespace pgtorii::ha;
using namespace pgtorii::ha::test;

TEST_CASE_METHOD(running_world, "A lost primary is replaced by the standby with the most WAL")
{
    db[1].is_cut = true;
    run_for(1s);
    db[0].runs = db[1].is_cut = false;
    run_until(plan_step::promoting);
    CHECK(orders.empty());  // the record is stored before any action
    CHECK(std::tuple(record().epoch, record().primary, record().plan.candidate) ==
          std::tuple(1, 0, 2));
    run_for(3s);
    CHECK(orders == "promote2 follow1 ");
    CHECK(std::tuple(record().epoch, view().primary, record().plan.candidate) ==
          std::tuple(1, 2, -1));
}

TEST_CASE_METHOD(running_world, "A replaced primary is reattached only as a standby")
{
    db[0].runs = false;
    run_until(plan_step::promoting);
    const int next = record().plan.candidate;
    db.start(0);
    SECTION("it returns before the candidate is promoted")
    {
        db[next].is_replay_blocked = true;
        ask(admin_request::kind::attach, 0);
        run_for(5s);
        CHECK(view().primary == -1);
        CHECK_FALSE(view().is_valid(0));
        CHECK(was_refused());
        db[next].is_replay_blocked = false;
        run_for(3s);
        CHECK(view().primary == next);
        db.rebuild(0, next);
        run_for(3s);
        CHECK(view().is_valid(0));
    }
    SECTION("it stays the primary if no standby was promoted")
    {
        db[1].runs = db[2].runs = false;
        run_for(5s);
        CHECK(view().primary == 0);
    }
}

TEST_CASE("A primary that boots late is not replaced before its first health check")
{
    failover_world world{3, GENERATE(range(1U, 10U))};
    for (auto& node : world.config.nodes) node.health_period = 1s;
    world.start();
    world.run_for(3s);
    world.db[0].runs = false;
    world.start();
    world.run_for(2s);
    world.db.start(0);
    world.run_for(5s);
    CHECK(world.orders.empty());
    CHECK(world.view().primary == 0);
}

TEST_CASE_METHOD(failover_world,
                 "An administrator can promote a standby if no primary was ever seen")
{
    db[0].in_recovery = true;
    start();
    run_for(1min);
    CHECK(orders.empty());
    CHECK_THAT(hint(), Catch::Contains("pcp_promote_node"));
    ask(admin_request::kind::promote, 1);
    run_for(5s);
    CHECK((answer && !*answer));
    CHECK(view().primary == 1);
}

TEST_CASE_METHOD(failover_world,
                 "Without a state file, a failover needs all other servers to respond")
{
    db[0].runs = db[2].runs = false;
    start();
    run_for(1min);
    CHECK(orders.empty());
    db.start(2);
    run_for(5s);
    CHECK(view().primary == 1);
}

TEST_CASE_METHOD(running_world,
                 "A switchover whose promotion has an unknown outcome is not canceled")
{
    ask(admin_request::kind::promote, 1);
    run_until(plan_step::promoting);
    db[1].is_replay_blocked = true;
    run_for(1s);
    CHECK(orders == "fence0 follow2 promote1 ");
    run_for(27s);
    CHECK(view().primary == -1);
    CHECK_THAT(hint(), Catch::Contains("pcp_promote_node -n 0"));
    SECTION("the promotion has succeeded")
    {
        db[1].is_replay_blocked = false;
        run_for(3s);
        CHECK(has_succeeded());
        CHECK(view().primary == 1);
        CHECK(db[0].fenced != 0);
    }
    SECTION("a restart shows that the promotion has failed")
    {
        db[1].runs = false;
        db.start(1);
        run_for(3s);
        CHECK_THAT(orders, Catch::EndsWith("unfence0 restore2 "));
        CHECK(was_refused());
        CHECK(view().primary == 0);
    }
    SECTION("an administrator goes back, and the late promotion makes a false primary")
    {
        ask(admin_request::kind::promote, 0);
        run_for(5s);
        db[1].is_replay_blocked = false;
        run_for(5s);
        CHECK(view().primary == 0);
        CHECK(record().node(1).state == node_state::false_primary);
    }
}

TEST_CASE_METHOD(running_world, "A restarted pgtorii promotes the recorded candidate")
{
    ask(admin_request::kind::promote, 2);
    run_until(plan_step::promoting);
    SECTION("it is a standby still")
    {
        db[2].is_full = true;
        start();
        run_for(1s);
        db[2].is_full = false;
        run_for(5s);
        CHECK(view().primary == 2);
    }
    SECTION("it was promoted")
    {
        db[2].is_promoting = true;
        db.advance(2);
        start();
        run_for(5s);
        CHECK(view().primary == 2);
    }
    SECTION("it was lost: the old primary goes on")
    {
        db[2].runs = false;
        start();
        run_for(10s);
        CHECK_THAT(orders, !Catch::Contains("promote"));
        CHECK(view().primary == 0);
    }
    CHECK(record().epoch == 1);
}

TEST_CASE_METHOD(running_world, "A promote request that is sent again to a new leader succeeds")
{
    ask(admin_request::kind::promote, 2);
    run_until(GENERATE(plan_step::checking, plan_step::promoting));
    if (GENERATE(false, true)) run_for(5s);
    start();
    ask(admin_request::kind::promote, 2);
    run_for(5s);
    CHECK(has_succeeded());
    CHECK(std::tuple(view().primary, record().epoch) == std::tuple(2, 1));
}

TEST_CASE_METHOD(running_world, "A restart in the middle of a switchover undoes it")
{
    ask(admin_request::kind::promote, 2);
    run_until(GENERATE(plan_step::leaving, plan_step::closing, plan_step::catching_up,
                       plan_step::gathering));
    if (record().plan.step == plan_step::gathering) db[1].sender = 2;
    start();
    run_for(5s);
    CHECK(view().primary == 0);
    CHECK(db[0].fenced == 0);
    CHECK(db[1].sender == 0);
    CHECK_FALSE(record().is_fenced);
    CHECK(record().moved.empty());
}

TEST_CASE_METHOD(running_world,
                 "A standby that was promoted unnoticed beside the primary is not adopted")
{
    config.failover.auto_promote = false;
    SECTION("the primary was full")
    {
        db[0].is_full = true;
        run_for(5s);
        db[2].is_promoting = true;
    }
    SECTION("the promoted server was stopped, and boots first")
    {
        db[2].is_promoting = true;
        db.advance(2);
        db[1].runs = db[2].runs = false;
    }
    run_for(10s);
    db[0].runs = false;
    db.start(2);
    run_for(10s);
    CHECK(view().primary == -1);
}

TEST_CASE_METHOD(running_world, "A candidate in a state file of an earlier version is not promoted")
{
    store({.epoch = 1, .primary = 0, .plan = {.step = plan_step::promoting, .candidate = 1}});
    start();
    run_for(5s);
    CHECK(orders.empty());
    CHECK(view().primary == 0);
}

TEST_CASE("A timeline number that is used twice does not bring back the abandoned history")
{
    failover_world all{4};
    all.start();
    all.run_for(3s);
    all.db[2].runs = all.db[0].runs = false;
    all.run_for(10s);
    const int standby = 4 - all.view().primary;
    all.db[1].runs = all.db[3].runs = false;
    all.db.start(2);
    all.run_for(5s);
    all.ask(admin_request::kind::promote, 2);
    all.run_for(5s);
    REQUIRE(all.view().primary == 2);
    all.db[standby].control_timeline = 2;
    all.db.start(standby);
    all.run_for(5s);
    CHECK(all.record().node(standby).history == node_history::diverged);
}

TEST_CASE("A standby that follows an abandoned failover candidate gets no reads")
{
    failover_world all{4};
    all.db[3].sender = 1;
    all.start();
    all.run_for(3s);
    for (int id = 1; id < 4; ++id) all.db.advance(id);
    all.db[0].runs = false;
    for (int i = 0; i < 200 && all.record().plan.step != plan_step::promoting; ++i)
        all.run_for(1ms);
    REQUIRE(all.record().plan.candidate == 1);
    // Node 3 gets timeline 2 from node 1, and no probe sees either of them on it.
    all.db[1].is_promoting = true;
    all.db.advance(1);
    all.db.advance(3);
    all.db[3].control_timeline = 2;
    all.db[3].runs = false;
    SECTION("the candidate is lost, and pgtorii restarts before the next one is promoted")
    {
        all.db[1].runs = all.db[2].runs = false;
        all.run_for(10s);
        REQUIRE(all.record().plan.step == plan_step::choosing);
        all.start();
        all.db.start(2);
    }
    SECTION("the candidate does not answer, and an administrator names another one")
    {
        all.db[1].is_full = true;
        all.run_for(15s);
        REQUIRE(all.record().plan.step == plan_step::promoting);
        all.ask(admin_request::kind::promote, 2);
    }
    all.run_for(15s);
    REQUIRE(all.view().primary == 2);
    all.db[1].runs = false;
    all.db.start(3);
    all.run_for(5s);
    CHECK(all.record().node(3).history == node_history::diverged);
}

TEST_CASE_METHOD(running_world,
                 "The LSNs of the last probes are stored, however little they advanced")
{
    for (int i = 0; i < 5; ++i) {
        const auto written = model_cluster::lsn_of(db[0].wal.size());
        run_for(3500ms);
        CHECK(record().lsn > written);
    }
}

TEST_CASE_METHOD(running_world,
                 "A primary restored from a backup stays rejected after a restart with more WAL")
{
    config.failover.auto_promote = false;
    run_for(10s);
    db[0].runs = false;
    run_for(3s);
    db[0].wal.resize(1);
    for (const int count : {1, 1000}) {
        for (int i = 0; i < count; ++i) db.append(0, false);
        db[0].runs = false;
        db.start(0);
        run_for(5s);
        CHECK(view().primary == -1);
    }
}

TEST_CASE_METHOD(failover_world,
                 "The recorded synchronous standbys are updated when one returns or is removed")
{
    db.synchronous_names = "*";
    db.synchronous_count = 1;
    db.synchronous_nodes = {0, 1, 2};
    start();
    run_for(3s);
    db[2].runs = false;
    SECTION("one returns while the primary refuses probes")
    {
        run_for(10s);
        REQUIRE(record().node(2).sync == sync_role::member);
        db[0].is_full = true;
        run_for(3s);
        db.start(2);
        run_for(3s);
        CHECK(record().node(2).sync == sync_role::member);
    }
    SECTION("one is removed")
    {
        config.nodes.pop_back();
        db.servers.pop_back();
        db.synchronous_nodes.pop_back();
        start();
        run_for(3s);
        db[0].runs = false;
        run_for(5s);
        CHECK(view().primary == 1);
    }
}

TEST_CASE("A standby that was only assumed synchronous does not replace a listed one")
{
    failover_world all{4};
    all.db.synchronous_names = "ANY 1 (db1, db2)";
    all.db.synchronous_count = 1;
    all.db.synchronous_nodes = {1, 2};
    all.start();
    all.run_for(3s);
    all.db[0].is_full = all.db[2].is_cut = true;
    all.run_for(5s);
    REQUIRE(all.record().node(3).sync == sync_role::member);
    all.db[1].runs = false;
    all.run_for(5s);
    all.db[0].is_full = false;
    all.run_for(5s);
    CHECK(all.record().node(3).sync == sync_role::none);
    CHECK(all.record().node(1).sync == sync_role::member);
}

TEST_CASE_METHOD(failover_world, "No subscriber replaces a publisher with ALWAYS_PRIMARY")
{
    config.mode = config::clustering_mode::logical_replication;
    config.nodes[0].always_primary = true;
    config.failover = {.failover_command = "mail"};
    db[1].in_recovery = false;
    start();
    run_for(1s);
    db[0].runs = false;
    run_for(5s);
    CHECK(view().primary == -1);
}

TEST_CASE("A failover whose primary is no longer configured ends before all servers are probed")
{
    failover_machine machine{
        {.primary = 5, .has_history = true, .plan = {.step = plan_step::choosing}}, {}};
    machine.step({.servers = {}, .is_complete = false}, {}, {});
    CHECK_FALSE(machine.record().plan.is_active());
}
