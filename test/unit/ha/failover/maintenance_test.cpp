#include "test/unit/ha/failover/running_world.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii;
using namespace pgtorii::ha;
using namespace pgtorii::ha::test;

namespace {

struct synchronous_world : running_world {
    synchronous_world()
    {
        db.synchronous_names = "ANY 1 (*)";
        db.synchronous_count = 1;
        db.synchronous_nodes = {0, 1, 2};
    }
    /// The primary fails when only node 2 has the last commits.
    void fail_with_node_1_behind()
    {
        db[1].is_cut = true;
        run_for(3s);
        db[0].runs = db[1].is_cut = false;
    }
};

}  // namespace

TEST_CASE_METHOD(synchronous_world,
                 "Maintenance: paused failover survives restarts, and promotes nothing")
{
    ask(admin_request::kind::pause, -1);
    for (int i = 0; i < 40; ++i) {  // more events than the record holds
        ask(i % 2 == 0 ? admin_request::kind::detach : admin_request::kind::attach, 1);
        run_for(1s);
    }
    start(true);
    fail_with_node_1_behind();
    run_for(20s);
    REQUIRE(orders.empty());
    CHECK(record().events.front().is_open_pause());
    int primary = 2;
    SECTION("the primary comes back")
    {
        db.start(0);
        primary = 0;
    }
    SECTION("it is resumed")
    {
        ask(admin_request::kind::resume, -1);
    }
    SECTION("an administrator promotes, but loses no commit unwarned")
    {
        ask(admin_request::kind::promote, 1);
        run_for(3s);
        CHECK(was_refused());
        ask(admin_request::kind::promote, 2);
    }
    run_for(5s);
    CHECK(view().primary == primary);
    CHECK(is_failover_paused(record().events) == record().is_paused);
}

TEST_CASE_METHOD(synchronous_world, "Maintenance: backend_failover_priority never loses a commit")
{
    int primary = 2;
    SECTION("they break a tie")
    {
        config.nodes[2].failover_priority = 2;
        start();
        fail_with_node_1_behind();
        db[1].wal = db[2].wal;
    }
    SECTION("WAL comes first")
    {
        config.nodes[1].failover_priority = 2;
        start();
        fail_with_node_1_behind();
    }
    SECTION("a standby with priority 0 has the most WAL")
    {
        config.nodes[2].failover_priority = 0;
        start();
        fail_with_node_1_behind();
        db[1].is_cut = GENERATE(false, true);
        primary = db[1].is_cut ? -1 : 1;
    }
    run_for(20s);
    CHECK(view().primary == primary);
    if (primary >= 0) CHECK(db.streams(3 - primary));
}

TEST_CASE_METHOD(running_world,
                 "Maintenance: a replication slot stays until its standby streams elsewhere")
{
    uses_slots = true;
    config.failover.restart_command = "restart %d";
    ask(admin_request::kind::promote, 1);
    run_for(10s);
    db[2].runs = false;
    start(true);
    run_for(90s);
    CHECK(orders.find("drop") == std::string::npos);
    db[2].sender = 0;
    db.start(2);
    run_for(5s);
    CHECK(orders.ends_with("drop_db2_on1 "));
}
