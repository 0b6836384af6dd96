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

TEST_CASE_METHOD(synchronous_world,
                 "Maintenance: the restart of a crashed primary excludes a failover")
{
    const auto may_restart = [this](int node) {
        ask(admin_request::kind::restart_primary, node);
        run_for(100ms);
        return has_succeeded();
    };
    start();
    CHECK_FALSE(may_restart(0));
    fail_with_node_1_behind();
    db[2].runs = false;
    run_for(10s);
    CHECK_FALSE(may_restart(1));
    SECTION("not during a pause, nor after a detach")
    {
        ask(GENERATE(admin_request::kind::pause, admin_request::kind::detach), 0);
        run_for(1s);
        CHECK_FALSE(may_restart(0));
        return;
    }
    REQUIRE(may_restart(0));
    CHECK_FALSE(may_restart(0));
    if (GENERATE(false, true)) start();
    db.start(2);
    run_for(50s);
    REQUIRE(orders.find("promote") == std::string::npos);
    const bool comes_back = GENERATE(false, true);
    if (comes_back) db.start(0);
    run_for(20s);
    CHECK(view().primary == (comes_back ? 0 : 2));
    CHECK_FALSE(may_restart(0));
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
