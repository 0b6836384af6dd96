// Tests how administrator commands and the status file change the cluster state.

#include "ha/monitor/cluster_state.hpp"

#include "test/unit/ha/monitor/cluster_world.hpp"

#include <catch2/catch.hpp>

#include <fmt/format.h>

#include <unistd.h>

using namespace pgtorii;
using namespace pgtorii::ha;
using namespace pgtorii::ha::test;

namespace {

using lines = std::vector<std::string>;

class managed_world : public world {
public:
    using world::world;
    std::string detach(int node) { return text_of_refusal(ask(admin_request::kind::detach, node)); }
    std::string attach(int node) { return text_of_refusal(ask(admin_request::kind::attach, node)); }
    std::string drain(int node)
    {
        const auto refused = state.refuses_detach(node);
        if (!refused) state.restrict(node, local_restriction::draining, at());
        return text_of_refusal(refused);
    }

private:
    static std::string text_of_refusal(const outcome& refused)
    {
        if (!refused) return {};
        return refused->detail.empty() ? refused->message
                                       : refused->message + " / " + refused->detail;
    }
};

managed_world managed_cluster(cluster_config config = three_nodes())
{
    managed_world cluster(std::move(config));
    cluster.see_all({primary(0), standby(1), standby(2)});
    cluster.log();
    return cluster;
}

observation receiving_standby(int node, std::uint32_t timeline = 1)
{
    auto seen = standby(node, timeline);
    seen.facts.is_receiving = true;
    return seen;
}

}  // namespace

TEST_CASE("A detached server stays down until it is attached")
{
    auto cluster = managed_cluster();
    cluster.pass(5s);
    CHECK(cluster.detach(1).empty());
    CHECK(cluster.node(1).status == node_status::down);
    CHECK(cluster.node(1).why_down == down_reason::administrator);
    CHECK(cluster.node(1).last_status_change == cluster.at().wall);
    CHECK(cluster.view().primary == 0);
    CHECK(cluster.log() == lines{"node 1 (server1:5432) was detached by an administrator"});

    cluster.see(standby(1));
    CHECK(cluster.node(1).answers);  // the server is still probed
    CHECK_FALSE(cluster.state.on_connected(1, cluster.at()));
    cluster.see_all({absent(1), standby(1)});
    CHECK(cluster.node(1).status == node_status::down);
    CHECK(cluster.log().empty());

    CHECK(cluster.attach(1).empty());
    CHECK(cluster.node(1).status == node_status::waiting);
    CHECK(cluster.node(1).why_down == down_reason::none);
    CHECK(cluster.log() == lines{"node 1 (server1:5432) was attached by an administrator",
                                 "node 1 (server1:5432) is up"});
}

TEST_CASE("A health check skips a detached server, and counts that")
{
    managed_world cluster(with_health_check(three_nodes()));
    cluster.see_all({primary(0), standby(1), standby(2)});
    cluster.detach(1);
    CHECK(cluster.state.skips_check(1));
    CHECK(*cluster.state.pause_until_next_check(1) == 20s);
    cluster.state.on_check_skipped(1, cluster.at());
    CHECK(cluster.state.statistics(1).skip_count == 1);
    CHECK(cluster.node(1).answers);
    cluster.attach(1);
    CHECK_FALSE(cluster.state.skips_check(1));
}

TEST_CASE("Detaching a server that is down prevents its automatic failback")
{
    auto cluster = managed_cluster();
    cluster.see(absent(1));
    CHECK(cluster.detach(1).empty());
    CHECK(cluster.node(1).why_down == down_reason::administrator);
    cluster.see(standby(1));
    CHECK(cluster.node(1).status == node_status::down);
    CHECK(cluster.attach(1).empty());
    CHECK(cluster.node(1).is_valid());
}

TEST_CASE("A server that is unreachable when it is attached is used as soon as it responds")
{
    auto cluster = managed_cluster();
    cluster.detach(1);
    cluster.see(absent(1));
    CHECK(cluster.attach(1).empty());
    CHECK(cluster.node(1).why_down == down_reason::unreachable);
    cluster.see(standby(1));
    CHECK(cluster.node(1).is_valid());
}

TEST_CASE("Detaching the primary leaves the cluster without a primary")
{
    auto cluster = managed_cluster();
    CHECK(cluster.detach(0).empty());
    CHECK(cluster.view().primary == -1);
    CHECK(cluster.node(0).role == node_role::standby);
    CHECK(cluster.node(1).is_valid());
    CHECK(cluster.log() ==
          lines{"node 0 (server0:5432) was detached by an administrator",
                "node 0 (server0:5432) is no longer the primary",
                "find_primary_node_repeatedly: waiting for finding a primary node"});
    CHECK(*cluster.state.pause_until_next_look(1) == 1s);

    SECTION("until it is attached")
    {
        cluster.see(primary(0));
        CHECK(cluster.view().primary == -1);
        CHECK(cluster.attach(0).empty());
        CHECK(cluster.view().primary == 0);
        CHECK(cluster.node(0).status == node_status::waiting);
    }
    SECTION("also while it is stopped, and after a long time")
    {
        cluster.see(absent(0));
        cluster.pass(1h);
        cluster.see_all({standby(1), standby(2), primary(0)});
        CHECK(cluster.view().primary == -1);
        CHECK(cluster.log().empty());
    }
    SECTION("until a standby has been promoted, although it still answers")
    {
        cluster.see(primary(1, 2));
        CHECK(cluster.view().primary == 1);
        cluster.see(primary(0));
        CHECK(cluster.view().primary == 1);
        CHECK(cluster.attach(0) ==
              "invalid failback request, node id : 0 status: [3] not valid for failback / It is a "
              "former primary on an old timeline. Run pg_rewind or pcp_recovery_node.");
        CHECK(cluster.node(0).why_down == down_reason::administrator);
        cluster.see(standby(0, 2));
        CHECK(cluster.attach(0).empty());
        CHECK(cluster.node(0).is_valid());
    }
    SECTION("whatever else claims to be the primary on the same timeline")
    {
        cluster.see(primary(2));
        cluster.see(primary(0));
        cluster.see(primary(2));
        CHECK(cluster.view().primary == -1);
        CHECK(cluster.node(2).why_down == down_reason::second_primary);
        cluster.see(absent(0));
        CHECK(cluster.view().primary == -1);
    }
    SECTION("until it has become a standby of another one itself")
    {
        cluster.see(standby(0, 2));
        cluster.see(primary(1, 2));
        CHECK(cluster.view().primary == 1);
    }
    SECTION("also when the configuration has another address for it")
    {
        auto config = three_nodes();
        config.nodes[0].hostname = "elsewhere";
        cluster.state.on_configuration(config, cluster.at());
        cluster.see(primary(0));
        CHECK(cluster.view().primary == -1);
        cluster.attach(0);
        CHECK(cluster.view().primary == 0);
    }
}

TEST_CASE("Logical replication: no subscriber is written to in the place of a detached publisher")
{
    managed_world cluster(with_mode(config::clustering_mode::logical_replication));
    cluster.see_all({answers(0, false, 1, 3), answers(1, false, 5, 2), answers(2, false, 1, 1)});
    REQUIRE(cluster.view().primary == 0);
    cluster.detach(0);
    cluster.see_all({answers(1, false, 5, 2), absent(0), answers(1, false, 5, 2)});
    CHECK(cluster.view().primary == -1);
    CHECK(cluster.node(1).is_valid());
    cluster.attach(0);
    CHECK(cluster.view().primary == -1);
    cluster.see(answers(0, false, 1, 3));
    CHECK(cluster.view().primary == 0);
}

TEST_CASE("Detaching an ALWAYS_PRIMARY node leaves no writable node")
{
    auto config = three_nodes();
    config.nodes[0].always_primary = true;
    auto cluster = managed_cluster(config);
    cluster.detach(0);
    cluster.see_all({primary(0), primary(1, 9)});
    CHECK(cluster.view().primary == -1);
    cluster.attach(0);
    CHECK(cluster.view().primary == 0);
}

TEST_CASE("Raw mode: the next server takes over from a detached main node, which can come back")
{
    managed_world cluster(with_mode(config::clustering_mode::raw));
    cluster.see_all({primary(0), primary(1), primary(2)});
    CHECK(cluster.attach(0) ==
          "invalid failback request, node id : 0 status: [1] not valid for failback");
    CHECK(cluster.detach(0).empty());
    CHECK(cluster.view().primary == 1);
    CHECK(cluster.attach(0).empty());
    CHECK(cluster.view().primary == 0);
    CHECK(cluster.node(1).is_valid());

    SECTION("a main node that failed can be attached too")
    {
        cluster.see_all({absent(0), primary(0)});
        CHECK(cluster.node(0).why_down == down_reason::replaced);
        CHECK(cluster.attach(0).empty());
        CHECK(cluster.view().primary == 0);
    }
    SECTION("if all nodes have failed, attaching one makes it the main node")
    {
        cluster.see_all({absent(2), absent(1), absent(0), primary(2)});
        CHECK(cluster.view().primary == -1);
        CHECK(cluster.attach(2).empty());
        CHECK(cluster.view().primary == 2);
    }
}

TEST_CASE("Invalid detach and attach requests are refused with Pgpool-II's messages")
{
    auto config = three_nodes();
    config.nodes[1].disallow_failover = true;
    config.nodes[2].is_configured = false;
    managed_world cluster(config);
    cluster.see_all({primary(0), standby(1)});
    const auto epoch = cluster.view().epoch;
    CHECK(cluster.detach(3) == "invalid degenerate backend request, node id: 3 is out of range. "
                               "node id must be between [0 and 2]");
    CHECK(cluster.detach(-1) == "invalid degenerate backend request, node id: -1 is out of range. "
                                "node id must be between [0 and 2]");
    CHECK(cluster.detach(2) == "invalid degenerate backend request, node id : 2 status: [0] is not "
                               "valid for failover");
    CHECK(cluster.detach(1) ==
          fmt::format("degenerate backend request for node_id: 1 from pid [{}] is canceled because "
                      "failover is disallowed on the node",
                      ::getpid()));
    CHECK(cluster.attach(128) == "invalid failback request, node id: 128 is out of range. node id "
                                 "must be between [0 and 2]");
    CHECK(cluster.attach(2) ==
          "invalid failback request, node id : 2 status: [0] not valid for failback");
    CHECK(cluster.drain(1) == cluster.detach(1));
    CHECK(cluster.attach(0).empty());  // the node is already attached
    CHECK(cluster.view().epoch == epoch);
    CHECK(cluster.detach(0).empty());
    CHECK(cluster.detach(0) == "invalid degenerate backend request, node id : 0 status: [3] is not "
                               "valid for failover");
}

TEST_CASE("A draining server accepts no new sessions, and keeps its existing ones")
{
    auto cluster = managed_cluster();
    CHECK(cluster.drain(1).empty());
    CHECK(cluster.node(1).is_valid());
    CHECK(cluster.node(1).is_closed);
    cluster.see(standby(1));
    CHECK(cluster.node(1).is_closed);
    SECTION("until it is attached")
    {
        cluster.attach(1);
        CHECK(cluster.node(1).status == node_status::waiting);
    }
    SECTION("and then detached")
    {
        cluster.detach(1);
        CHECK(cluster.node(1).status == node_status::down);
    }
    CHECK_FALSE(cluster.node(1).is_closed);
}

// The following tests start from a status file.

using enum remembered_status;

TEST_CASE("A detached server stays detached after a restart")
{
    managed_world cluster(three_nodes(), {usable, detached});
    CHECK(cluster.node(1).why_down == down_reason::administrator);
    CHECK(cluster.log() == lines{"reading status file: 1 th backend is set to down status"});
    cluster.see_all({primary(0), receiving_standby(1), standby(2)});
    CHECK(cluster.node(1).status == node_status::down);
    CHECK(cluster.attach(1).empty());
    CHECK(cluster.node(1).is_valid());
}

TEST_CASE("A detached primary stays detached after a restart, and is not replaced")
{
    managed_world cluster(three_nodes(), {detached, usable, usable});
    const auto others = GENERATE(as<observation>{}, standby(1), primary(1));
    cluster.see_all({primary(0), others, standby(2)});
    CHECK(cluster.view().primary == -1);
    SECTION("until it is attached")
    {
        CHECK(cluster.attach(0).empty());
        CHECK(cluster.view().primary == 0);
    }
    SECTION("or another one has been promoted")
    {
        cluster.see(primary(1, 2));
        CHECK(cluster.view().primary == 1);
    }
}

TEST_CASE("A server that was unreachable before a restart is reattached as soon as it responds")
{
    managed_world cluster(three_nodes(), {unreachable, usable, unreachable});
    CHECK(cluster.node(0).why_down == down_reason::unreachable);
    cluster.see_all({standby(1), standby(2), primary(0)});
    CHECK(cluster.view().primary == 0);
    CHECK(cluster.node(2).is_valid());
}

TEST_CASE("A node marked down without a reason stays down, unless pgtorii itself wrote that status")
{
    const auto state_after = [](cluster_record record) {
        apply_statuses(record, {usable, down, usable}, three_nodes());
        return record.node(1).state;
    };
    CHECK(state_after({}) == node_state::down);
    CHECK(state_after({.primary = 0}) == node_state::former_primary);
    CHECK(state_after({.primary = 0, .has_history = true}) == node_state::down);
    CHECK(state_after({.primary = 1, .has_history = true}) == node_state::serving);
    const auto own =
        GENERATE(node_state::rejoining, node_state::former_primary, node_state::detached);
    CHECK(state_after({.primary = 0, .has_history = true, .nodes = {{}, {.state = own}}}) == own);
}

TEST_CASE("A standby that was rejoining serves when it streams from the primary")
{
    managed_world cluster(three_nodes(), {usable, rejoining, usable});
    cluster.see(receiving_standby(1));
    CHECK(cluster.node(1).why_down == down_reason::remembered);  // no primary is known yet
    cluster.see_all({standby(2), primary(0)});
    CHECK(cluster.node(1).is_valid());
    CHECK(cluster.log().back() == "node 1 (server1:5432) is up");
}

TEST_CASE("A rejoining standby that does not stream from the primary must be attached manually")
{
    managed_world cluster(three_nodes(), {usable, rejoining, usable});
    auto seen = GENERATE(as<observation>{}, cut_off(1), receiving_standby(1, 2), primary(1));
    cluster.see_all({primary(0), absent(1), standby(2), seen});
    CHECK(cluster.view().primary == 0);
    CHECK(cluster.node(1).why_down == down_reason::remembered);
    cluster.see(standby(1));
    CHECK(cluster.attach(1).empty());
    CHECK(cluster.node(1).is_valid());
}

TEST_CASE("A primary that the status file marks down without a reason may have a successor")
{
    managed_world cluster(three_nodes(), {down, usable, usable});
    cluster.see_all({primary(0), standby(2)});
    SECTION("while not all others have been seen")
    {
        cluster.see(absent(1));
        cluster.pass(1h);
        cluster.see(primary(0));
        CHECK(cluster.view().primary == -1);
        SECTION("a successor is found")
        {
            cluster.see(primary(1, 2));
            CHECK(cluster.view().primary == 1);
        }
        SECTION("an administrator attaches the old primary")
        {
            cluster.attach(0);
            CHECK(cluster.view().primary == 0);
        }
    }
    SECTION("it stays the primary if all other servers are standbys")
    {
        cluster.see(standby(1));
        CHECK(cluster.view().primary == 0);
    }
}

TEST_CASE("The status file cannot mark a DISALLOW_TO_FAILOVER node down")
{
    auto config = three_nodes();
    config.nodes[0].disallow_failover = true;
    const auto status = GENERATE(down, unreachable);
    managed_world cluster(config, {status, usable});
    CHECK(cluster.node(0).is_valid());
    CHECK(cluster.log().empty());
}

TEST_CASE("Raw mode: a main node that was replaced before a restart stays replaced")
{
    managed_world cluster(with_mode(config::clustering_mode::raw), {down, usable, usable});
    cluster.see_all({primary(0), primary(1)});
    CHECK(cluster.view().primary == 1);
    CHECK(cluster.node(0).why_down == down_reason::replaced);
    cluster.attach(0);
    CHECK(cluster.view().primary == 0);
}
