#include "ha/watchdog/watchdog_report.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii;
using namespace std::chrono_literals;

namespace {

/// The first of three watchdog nodes. The other two never respond.
struct isolated_node {
    isolated_node()
    {
        for (const int id : {0, 1, 2}) {
            const auto host = "db" + std::to_string(id);
            config.nodes.push_back(
                {.id = id, .hostname = host, .pgpool_port = 9999, .wd_port = 9000});
            config.consensus.members.push_back({.id = id, .endpoint = host + ":9000:9999"});
        }
    }

    ha::watchdog_report report(const ha::consensus& self, clock::time_point now) const
    {
        return ha::report_of(
            self, config, [](int member) { return member == 1 ? "connection refused" : ""; }, now);
    }

    ha::watchdog_config config;
};

}  // namespace

TEST_CASE("An isolated watchdog node reports why there is no leader")
{
    const isolated_node fixture;
    const clock::time_point start{100s};
    ha::consensus self{fixture.config.consensus, {}, start};
    const auto now = start + 20s;
    self.tick(now);
    const auto report = fixture.report(self, now);
    CHECK(report.leader == -1);
    CHECK(report.quorum == ha::watchdog_quorum::absent);
    CHECK(report.why_leaderless == "a quorum needs 2 of 3 watchdog nodes, but only this one is "
                                   "alive; db1:9000: connection refused; "
                                   "db2:9000: it does not respond");
    REQUIRE(report.members.size() == 3);
    CHECK(report.members[0].name.starts_with("db0:9999 Linux "));
    CHECK(report.members[1].name == "Not_Set");
    CHECK(report.members[1].state == ha::watchdog_state::dead);
    CHECK(report.lease_left(now) == 0ms);
    CHECK_FALSE(report.may_write);
}

TEST_CASE("Watchdog events are logged in the Pgpool-II wording that scripts search for")
{
    const isolated_node fixture;
    using kind = ha::consensus_event::kind;
    const auto line = [&fixture](ha::consensus_event event) {
        const auto lines = ha::text_of(event, fixture.config);
        return lines.empty() ? std::string{} : lines.front().message;
    };
    CHECK(line({.what = kind::leads, .member = 0}) == "I am the cluster leader node");
    CHECK(line({.what = kind::follows, .member = 2}) ==
          "successfully joined the watchdog cluster as standby node");
    CHECK(line({.what = kind::leader_lost, .member = 2}) ==
          "remote node \"db2:9999 Linux db2\" is lost");
    CHECK(line({.what = kind::agreed, .member = 2}).empty());
}
