#include "ha/orders/demotion_conninfo.hpp"
#include "test/unit/ha/failover/running_world.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii;
using namespace pgtorii::ha;
using namespace pgtorii::ha::test;

namespace {

/// A simulated cluster that has been asked for a switchover to node 1 with restart_command.
struct restarting_world : running_world {
    restarting_world()
    {
        config.failover.restart_command = "restart %d";
        ask(admin_request::kind::promote, 1);
    }
    void run_until_stopped()
    {
        for (int i = 0; i < 200 && db[0].runs; ++i) run_for(1ms);
        REQUIRE_FALSE(db[0].runs);
    }
    /// Checks that all running servers are in service, and nothing of the switchover is left on
    /// them.
    void check_healed(int primary)
    {
        run_for(30s);
        REQUIRE(view().primary == primary);
        for (int id = 0; id < db.size(); ++id) {
            CAPTURE(id, orders);
            if (!db[id].runs) continue;
            CHECK(view().is_valid(id));
            CHECK((id == primary || (db.streams(id) && db[id].sender == primary)));
            CHECK(db[id].fenced == 0);
            CHECK_FALSE(db[id].has_standby_signal);
        }
    }
};

}  // namespace

TEST_CASE_METHOD(restarting_world, "Demotion: the old primary restarts before the promotion")
{
    check_healed(1);
    CHECK(has_succeeded());
    CHECK(orders.starts_with("fence0 follow2 demote0 restart0 promote1 "));
    ask(admin_request::kind::promote, 0);
    check_healed(0);
}

TEST_CASE_METHOD(restarting_world, "Demotion: repointing outlasts every follow action")
{
    using enum failover_order::kind;
    run_until_stopped();
    action_times = {{follow, 6s}, {end_follow, 2s}};
    const auto run_until_promoted = [this] {
        for (int i = 0; i < 200 && view().primary != 1; ++i) run_for(1ms);
        REQUIRE(view().primary == 1);
        run_for(1s);
    };
    SECTION("the standby begins to stream by itself, and the action then stops its WAL receiver")
    {
        before_action = [this](const failover_order& order) {
            if (order.what == promote || order.what == follow) db[2].is_cut = true;
        };
        run_until_promoted();
        db[2].is_cut = false;
        run_for(4s);
        REQUIRE(db.streams(2));
        CHECK(record().node(2).needs_repointing);
        action_times.erase(end_follow);
        run_for(4s);
        REQUIRE(db[2].is_cut);
    }
    SECTION("the action begins during the cleanup")
    {
        action_times[end_follow] = 4s;
        run_until_promoted();
        db[2].is_cut = true;
        run_for(5s);
    }
    CHECK(record().node(2).needs_repointing);
    before_action = {};
    db[2].is_cut = false;
    check_healed(1);
    CHECK_FALSE(record().node(2).needs_repointing);
}

TEST_CASE_METHOD(restarting_world, "Demotion: it is undone if restart_command restarts nothing")
{
    SECTION("it fails")
    {
        script_failure_rate = 1;
    }
    SECTION("it hangs")
    {
        script_hang_rate = 1;
    }
    SECTION("it does nothing")
    {
        config.failover.restart_command = "true";
    }
    check_healed(0);
    CHECK(was_refused());
    CHECK(db[0].start_count == 0);
}

TEST_CASE_METHOD(restarting_world, "Demotion: an old primary that does not start is replaced")
{
    start_failure_rate = 1;
    check_healed(1);
    CHECK(record().events.back().outcome == "restart_command has failed: exit code 1");
}

TEST_CASE_METHOD(restarting_world, "Demotion: the old primary is promoted again")
{
    ask(admin_request::kind::pause, -1);
    run_until_stopped();
    SECTION("if the candidate is lost")
    {
        db[1].runs = false;
    }
    SECTION("if it is lost during its promotion")
    {
        run_until(plan_step::promoting);
        db[1].runs = false;
    }
    SECTION("if it lacks the shutdown checkpoint")
    {
        db[1].is_cut = true;
        run_for(15s);
        db[1].is_cut = false;
    }
    check_healed(0);
    CHECK(record().timeline == 2);
}

TEST_CASE_METHOD(restarting_world,
                 "Demotion: the cluster recovers if pgtorii is killed at any moment")
{
    run_for(GENERATE(range(0, 45)) * 100ms);
    const bool was_restarted = orders.find("restart0") != std::string::npos;
    start();
    check_healed(was_restarted ? 1 : 0);
}

TEST_CASE_METHOD(restarting_world,
                 "Demotion: follow_primary_command is not run for the old primary")
{
    config.failover.follow_primary_command = "follow %d %m";
    check_healed(1);
    CHECK(std::tuple(db[0].start_count, db[2].start_count) == std::tuple(1, 1));
}

TEST_CASE_METHOD(restarting_world, "Demotion: the old primary gets no reads during the promotion")
{
    run_until(plan_step::promoting);
    CHECK(view().nodes[0].is_astray);
}

TEST_CASE("Demotion: the old primary gets a connection string to the new one")
{
    node_config next;
    next.hostname = "b";
    next.port = 1;
    using list = std::vector<std::string>;
    const auto* const theirs =
        "postgresql://r:it%27s@a/?application_name=b&target_session_attrs=primary&hostaddr=::1";
    CHECK(conninfos_for_demotion("host=c sslcert=a.crt", theirs, next, "A") ==
          list{"host='b' port=1 application_name='A' sslcert='a.crt'",
               R"(host='b' port=1 application_name='A' password='it\'s' user='r')"});
    CHECK(conninfos_for_demotion(theirs, theirs, next, "") ==
          list{R"(host='b' port=1 password='it\'s' user='r')"});
    CHECK(conninfos_for_demotion("application_name=a", "'", next, "") ==
          list{"host='b' port=1 application_name='a'"});
    CHECK(service_file_of("user=r password='a b'") == "[pgtorii]\npassword=a b\nuser=r");
    CHECK(service_file_of("password='a\nhost=c'").empty());
    CHECK(service_file_of("service=other").empty());
}
