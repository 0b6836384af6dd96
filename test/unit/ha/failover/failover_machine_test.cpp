#include "ha/failover/failover_machine.hpp"

#include <catch2/catch.hpp>

// Single histories of a failover; failover_simulation_test.cpp has thousands.

using namespace pgtorii;
using namespace pgtorii::ha;
using namespace std::chrono_literals;

namespace {

/// A machine, what it is shown, and its time.
struct stage {
    explicit stage(int primary) : machine({.epoch = 0, .primary = primary, .candidate = -1})
    {
        machine.configure({.is_managed = true, .auto_promote = true});
        for (int id = 0; id < 3; ++id) {
            server_evidence server;
            server.config.id = id;
            server.config.hostname = "db" + std::to_string(id);
            server.config.port = 5432;
            server.is_usable = server.answers = server.in_recovery = server.is_receiving = true;
            server.timeline = 1;
            server.received_lsn = 100;
            seen.servers.push_back(server);
        }
        seen.timeline = 1;
        make_primary(primary);
        step();
    }

    void make_primary(int node)
    {
        seen.primary = node;
        if (node >= 0) seen.servers[static_cast<std::size_t>(node)].in_recovery = false;
    }
    void lose(int node)
    {
        auto& server = seen.servers[static_cast<std::size_t>(node)];
        server.is_lost = true;
        server.is_usable = server.answers = false;
        if (seen.primary == node) seen.primary = -1;
    }
    /// A moment later; all that answer have been looked at meanwhile.
    void step(clock::duration pause = 100ms)
    {
        now += pause;
        for (auto& each : seen.servers) {
            if (each.answers) each.looked_at = now;
        }
        machine.step(seen, now, {});
        for (auto& each : machine.take_orders()) {
            done +=
                std::string{names[static_cast<int>(each.what)]} + std::to_string(each.node) + " ";
            last = each.id;
        }
    }
    void end_last(order_result how)
    {
        machine.on_result(last, std::move(how));
        step();
    }

    static constexpr const char* names[] = {"command",  "promote", "follow", "leave",
                                            "position", "replace", "resume"};
    failover_machine machine;
    cluster_evidence seen;
    clock::time_point now{1000s};
    std::string done;
    std::uint64_t last = 0;
};

}  // namespace

TEST_CASE("A lost primary is replaced by the standby with the most WAL")
{
    stage all{0};
    all.seen.servers[2].received_lsn = 200;
    all.lose(0);
    all.step();
    CHECK(all.machine.memory() == failover_memory{.epoch = 1, .primary = 0, .candidate = 2});
    CHECK(all.done == "replace0 promote2 ");
    all.make_primary(2);
    all.step();
    CHECK_FALSE(all.machine.is_at_work());
    CHECK(all.machine.memory() == failover_memory{.epoch = 1, .primary = 2, .candidate = -1});
}

TEST_CASE("Where no primary was ever seen an administrator may name one")
{
    stage all{-1};
    all.step(1h);
    CHECK(all.done.empty());
    CHECK_FALSE(all.machine.request(1, all.seen, 1s).has_value());
    all.step();
    all.step();
    CHECK(all.done.find("promote1 ") != std::string::npos);
    all.make_primary(1);
    all.step();
    const auto answer = all.machine.take_answer();
    REQUIRE(answer.has_value());
    CHECK_FALSE(answer->has_value());
    CHECK_FALSE(all.machine.is_at_work());
}

TEST_CASE("A switchover of which nobody knows whether it has worked is not called off")
{
    stage all{0};
    CHECK_FALSE(all.machine.request(1, all.seen, 1s).has_value());
    all.step();
    CHECK(all.done == "follow2 ");
    all.end_last({.is_done = true});
    CHECK(all.done == "follow2 leave0 ");
    all.end_last({.is_done = true});
    all.end_last({.is_done = true, .cause = {}, .lsn = 100});
    CHECK(all.done == "follow2 leave0 position0 promote1 ");
    all.seen.servers[1].answers = false;
    all.end_last({.is_done = false, .cause = "the connection was lost"});
    all.step(1min);
    CHECK(all.machine.is_at_work());
    SECTION("it has")
    {
        all.make_primary(1);
        all.step();
        const auto answer = all.machine.take_answer();
        REQUIRE(answer.has_value());
        CHECK_FALSE(answer->has_value());
    }
    SECTION("it has not")
    {
        all.seen.servers[1].answers = true;
        all.step();
        all.step();
        // The other standby is led back.
        CHECK(all.done == "follow2 leave0 position0 promote1 resume0 follow2 ");
        const auto answer = all.machine.take_answer();
        REQUIRE(answer.has_value());
        CHECK(answer->has_value());
    }
}

TEST_CASE("A successor promotes the server that was named before")
{
    stage all{0};
    all.seen.servers[1].received_lsn = 200;
    all.machine = failover_machine::successor({.epoch = 4, .primary = 0, .candidate = 2});
    all.machine.configure({.is_managed = true, .auto_promote = true});
    // A switchover: the old primary lives, and was put aside.
    all.seen.primary = -1;
    all.seen.servers[0].is_usable = false;
    all.done.clear();
    CHECK(all.machine.is_at_work());
    SECTION("it is a standby still")
    {
        for (int i = 0; i < 3; ++i) all.step();
        CHECK_THAT(all.done, Catch::Contains("promote2"));
        CHECK(all.machine.memory() == failover_memory{.epoch = 5, .primary = 0, .candidate = 2});
        all.make_primary(2);
        all.step();
        CHECK(all.machine.memory() == failover_memory{.epoch = 5, .primary = 2, .candidate = -1});
    }
    SECTION("it was promoted")
    {
        all.make_primary(2);
        for (int i = 0; i < 3; ++i) all.step();
        CHECK_THAT(all.done, !Catch::Contains("promote"));
        CHECK(all.machine.memory() == failover_memory{.epoch = 4, .primary = 2, .candidate = -1});
    }
    SECTION("it was lost: the old primary goes on")
    {
        all.lose(2);
        for (int i = 0; i < 50; ++i) all.step();
        CHECK_THAT(all.done, !Catch::Contains("promote"));
        CHECK_FALSE(all.machine.is_at_work());
    }
}
