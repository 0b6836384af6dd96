#include "test/unit/ha/monitor/cluster_world.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii;
using namespace pgtorii::ha;
using namespace pgtorii::ha::test;

namespace {

/// With DNS discovery, node 0 is the primary's Kubernetes Service. With Patroni, no backend is
/// configured.
cluster_config config_with_discovery(config::discovery_source source,
                                     const std::vector<discovered_node>& nodes)
{
    config::settings settings;
    settings.backend_discovery = source;
    settings.cluster_manager = config::failover_manager::patroni;
    settings.delay_threshold_by_time = 1s;
    settings.health_check_period = 0s;
    settings.health_check_max_retries = 10;
    if (source == config::discovery_source::patroni) {
        settings.patroni_urls.items = {"db"};
    } else {
        auto& service = settings.backends.emplace_back();
        service.configured = service.backend_flag.always_primary = true;
        service.backend_hostname = "rw";
        service.backend_port = 5432;
    }
    return cluster_config_of(settings, nodes);
}

observation started_at(observation seen, std::string start_time)
{
    seen.facts.start_time = std::move(start_time);
    return seen;
}

bool gets_sessions(const node_view& node)
{
    return node.is_valid() && !node.is_closed && !node.is_astray;
}

}  // namespace

TEST_CASE("A discovered server is verified against ALWAYS_PRIMARY")
{
    using enum config::discovery_source;
    world cluster{config_with_discovery(dns, {})};
    cluster.state.on_configuration(config_with_discovery(dns, {{1, "a", 5432}}), cluster.at());
    cluster.see(refused(1, "28P01"));
    CHECK(!cluster.node(1).is_valid());
    const auto own = started_at(standby(1, 2), "a");
    cluster.see(own);
    CHECK(cluster.node(1).why_down == down_reason::unverified);
    cluster.see(started_at(primary(0, 2), "rw"));
    REQUIRE(gets_sessions(cluster.node(1)));
    CHECK(!cluster.node(1).may_be_several);
    const auto open_connection_generation = cluster.node(1).generation_max;

    SECTION("another server at its address is not used")
    {
        cluster.see(GENERATE(answers(1, true, 2, 8), answers(1, true, 2, 0), standby(1, 1),
                             standby(1, 3), primary(1, 1), primary(1, 2)));
        CHECK(cluster.node(1).status == node_status::down);
        CHECK(status_file_text(cluster.view()) == "up\nunused\n");
    }
    SECTION("the primary at its address is hidden")
    {
        cluster.see(started_at(primary(1, 2), "rw"));
        CHECK(cluster.node(1).status == node_status::unused);
    }
    SECTION("a lost connection suspends it until it answers")
    {
        cluster.state.on_disconnected(1, cluster.at());
        CHECK(!gets_sessions(cluster.node(1)));
        cluster.see(refused(1, "28P01"));
        CHECK(!gets_sessions(cluster.node(1)));
        cluster.see(own);
        CHECK(gets_sessions(cluster.node(1)));
    }
    SECTION("in a failover it keeps its connections for a while")
    {
        cluster.see(started_at(primary(0, 3), "new"));
        CHECK((!gets_sessions(cluster.node(1)) &&
               cluster.view().is_valid(1, open_connection_generation)));
        cluster.pass(6s);
        cluster.see(own);
        CHECK(!cluster.node(1).is_valid());
    }
    SECTION("a reported lag grows when the reports cease")
    {
        cluster.state.on_lags({{1, 20ms}}, cluster.at());
        CHECK(cluster.node(1).replication_delay_time == 20ms);
        cluster.pass(11s);
        cluster.see(own);
        CHECK(cluster.node(1).replication_delay_time > 11s);
    }
    SECTION("each successor with its ID starts afresh")
    {
        for (int i = 0; i < 300; ++i) {
            const auto before = cluster.node(1).generation_max;
            REQUIRE(!cluster.ask(admin_request::kind::detach, 1));
            const auto host = std::to_string(i);
            cluster.state.on_configuration(config_with_discovery(dns, {{1, host, 5432}}),
                                           cluster.at());
            cluster.see(started_at(standby(1, 2), host));
            REQUIRE((gets_sessions(cluster.node(1)) && cluster.node(1).generation_min > before));
        }
        CHECK(cluster.state.decided().nodes.size() == 2);
    }
}

TEST_CASE("A discovered leader needs the system identifier that Patroni reports")
{
    world cluster{config_with_discovery(config::discovery_source::patroni, {{0, "a", 5432}})};
    const auto report = [&](bool has_leader, std::uint64_t system) {
        cluster.state.on_manager(manager_report{has_leader, has_leader ? 0 : -1, {}, system},
                                 cluster.at());
    };
    const auto foreign = started_at(answers(0, false, 1, 8), "foreign");
    report(GENERATE(false, true), 7);
    cluster.see(foreign);
    CHECK(cluster.view().main_node() == -1);
    report(true, 7);
    cluster.see(started_at(primary(0), "a"));
    CHECK(cluster.view().primary == 0);
    cluster.see(foreign);
    CHECK(cluster.view().main_node() == -1);
    report(true, 8);  // after pg_upgrade
    cluster.see(foreign);
    CHECK(cluster.view().primary == 0);
}

TEST_CASE("A discovered leader that restarts at another address keeps its standbys")
{
    using enum config::discovery_source;
    std::vector<discovered_node> nodes{{0, "a", 5432, "one"}, {1, "b", 5432, "two"}};
    world cluster{config_with_discovery(patroni, nodes)};
    cluster.state.on_manager(manager_report{true, 0, {}, 7}, cluster.at());
    cluster.see_all({started_at(primary(0), "a"), started_at(standby(1), "b"), absent(0)});
    CHECK(!gets_sessions(cluster.node(0)));
    nodes.push_back({2, "c", 5432, "one"});
    cluster.state.on_configuration(config_with_discovery(patroni, nodes), cluster.at());
    cluster.state.on_manager(manager_report{true, 2, {}, 7}, cluster.at());
    const bool has_lost_wal = GENERATE(false, true);
    auto moved = started_at(primary(2), "c");
    moved.facts.lsn = has_lost_wal ? 500 : 2000;
    moved.facts.fork_lsn = 0;
    cluster.see(moved);
    CHECK(cluster.view().primary == 2);
    CHECK(gets_sessions(cluster.node(1)) == !has_lost_wal);
    CHECK(cluster.view().loss_count == (has_lost_wal ? 1 : 0));
}
