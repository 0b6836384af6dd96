#include "ha/peers/peer_settings.hpp"

#include "config/load/load.hpp"

#include <catch2/catch.hpp>
#include <fmt/format.h>

using namespace pgtorii;
using namespace std::chrono_literals;

namespace {

constexpr auto two_servers = R"(
backend_hostname0 = 'db1'
backend_port0 = 5432
backend_hostname1 = 'db2'
backend_port1 = 5432
)";

std::string settings_text(const std::string& conf, clock::duration election = 5s)
{
    const auto loaded = config::load_text("pgpool.conf", conf);
    REQUIRE_FALSE(loaded.has_errors());
    return ha::shared_settings_of(loaded.values, election);
}

ha::settings_difference difference_to(const std::string& remote_settings)
{
    return ha::compare_settings(settings_text(two_servers), remote_settings);
}

}  // namespace

TEST_CASE("Watchdog nodes with the same settings report no difference")
{
    CHECK(difference_to(settings_text(two_servers)) == ha::settings_difference{});
    CHECK(difference_to("") == ha::settings_difference{});
    CHECK(difference_to("a_setting_of_a_later_version=on\n") == ha::settings_difference{});
}

TEST_CASE("Watchdog nodes with different election settings are incompatible")
{
    CHECK(difference_to(settings_text(two_servers, 2s)).refusal ==
          "the time of wd_heartbeat_deadtime differs: remote node has 2000 ms, this node has 5000 "
          "ms");
    const auto half = std::string{two_servers} + "enable_consensus_with_half_votes = on\n";
    CHECK(difference_to(settings_text(half)).refusal ==
          "enable_consensus_with_half_votes differs: remote node has on, this node has off");
}

TEST_CASE("Watchdog nodes that give one server different node IDs are incompatible")
{
    const auto found = difference_to(settings_text(R"(
backend_hostname0 = 'db2'
backend_port0 = 5432
backend_hostname1 = 'db1'
backend_port1 = 5432
)"));
    CHECK(found.refusal == "db2:5432 is node 0 on the remote node, but node 1 on this node");
    // localhost may be a different server on each host.
    const auto local = [](int id) {
        return settings_text(fmt::format("backend_hostname{0} = 'localhost'\n"
                                         "backend_port{0} = 5432\n",
                                         id));
    };
    CHECK(ha::compare_settings(local(0), local(1)).refusal.empty());
}

TEST_CASE("Compatible differences in settings are logged in one line")
{
    const auto found = difference_to(settings_text(R"(
backend_hostname0 = '10.0.0.1'
backend_port0 = 5432
failover_require_consensus = off
failover_when_quorum_exists = off
auto_promote = on
delegate_ip = '10.0.0.100'
)"));
    CHECK(found.refusal.empty());
    CHECK(
        found.notice ==
        "auto_promote differs: remote node has on, this node has off; delegate_ip differs: remote "
        "node has 10.0.0.100, this node has no value"
        "; failover_require_consensus differs: remote node has off, this node has on; and 2 more");
}

TEST_CASE("The settings of a remote node are truncated and escaped for the log")
{
    std::string remote_settings = "node 0=db1\x1b[31m:1\nno value\n=\n";
    remote_settings += "auto_promote=" + std::string(100'000, 'x');
    const auto found = difference_to(remote_settings);
    CHECK(found.notice.size() < 1000);
    CHECK(found.notice.find('\x1b') == std::string::npos);
    std::string many;
    for (int i = 0; i < 10'000; ++i) many += fmt::format("node {}=db{}:1\n", i, i);
    CHECK(difference_to(many).notice.size() < 1000);
}
