#include "ha/watchdog/watchdog_config.hpp"

#include "config/load/load.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii;
using namespace std::chrono_literals;

namespace {

constexpr auto three_members = R"(
use_watchdog = on
hostname0 = 'db1'
wd_port0 = 9000
pgpool_port0 = 9999
hostname1 = 'db2'
wd_port1 = 9001
pgpool_port1 = 9998
heartbeat_hostname1 = 'db2;10.1.0.2'
heartbeat_port1 = 9694
hostname3 = 'db4'
wd_port3 = 9003
pgpool_port3 = 9996
)";

ha::watchdog_config watchdog_config_for_node(const std::string& node_id,
                                             const std::string& more = {})
{
    const auto loaded = config::load_text("pgpool.conf", three_members + more);
    REQUIRE_FALSE(loaded.has_errors());
    return ha::watchdog_config_of(loaded.values, node_id, "/etc/pgpool_node_id");
}

std::string refusal_of(const std::string& node_id)
{
    try {
        static_cast<void>(watchdog_config_for_node(node_id));
    } catch (const ha::watchdog_config_error& wrong) {
        return wrong.what();
    }
    return {};
}

}  // namespace

TEST_CASE("The watchdog nodes are taken from the configuration")
{
    const auto made = watchdog_config_for_node(" 1\n");
    CHECK(made.consensus.self == 1);
    CHECK(made.own_node().hostname == "db2");
    CHECK(made.own_node().addresses == std::vector<std::string>{"db2", "10.1.0.2"});
    CHECK(made.consensus.members ==
          ha::watchdog_node_list{{0, "db1:9000:9999"}, {1, "db2:9001:9998"}, {3, "db4:9003:9996"}});
    CHECK(made.listen_addresses == std::vector<std::string>{"db2"});
    CHECK(made.listen_port == 9001);
    CHECK(made.consensus.times.election == 5s);
}

TEST_CASE("The watchdog's listen address and election timeout are configurable")
{
    const auto made = watchdog_config_for_node(
        "3", "wd_listen_address = '*'\nwd_listen_port = 9100\nwd_heartbeat_deadtime = 2");
    CHECK(made.listen_addresses == std::vector<std::string>{"*"});
    CHECK(made.listen_port == 9100);
    CHECK(made.consensus.times.election == 2s);
    CHECK(made.consensus.times.heartbeat == 400ms);
}

TEST_CASE("A pgpool_node_id that matches no watchdog node prevents the startup")
{
    CHECK(refusal_of("") == "use_watchdog is on, and \"/etc/pgpool_node_id\" is missing or empty");
    CHECK(refusal_of(" \n") == refusal_of(""));
    for (const std::string text : {"one", "1x", "-1", "1 2", "99999999999999"})
        CHECK(refusal_of(text) == "\"/etc/pgpool_node_id\" does not contain a number");
    CHECK(refusal_of("2") == "\"/etc/pgpool_node_id\" contains node ID 2, but wd_port2 is not set");
}
