#include "ha/discovery/reconciler.hpp"

#include <catch2/catch.hpp>

#include <random>
#include <set>

using namespace pgtorii;
using namespace pgtorii::ha;
using namespace std::chrono_literals;

namespace {

/// A reconciler with the backend "rw" as node 0, and its clock.
struct discovery_fixture {
    discovery_fixture()
    {
        settings.backend_discovery = config::discovery_source::dns;
        set_backend(0, "rw");
        under_test.configure(settings);
    }

    void set_backend(std::size_t id, const std::string& host)
    {
        settings.backends.resize(std::max(settings.backends.size(), id + 1));
        settings.backends[id].configured = true;
        settings.backends[id].backend_hostname = host;
        settings.backends[id].backend_port = 5432;
    }

    std::string report_hosts(const std::set<std::string>& hosts, clock::duration after = 5s)
    {
        now += after;
        discovery_answer answer;
        for (const auto& each : hosts) answer.servers.push_back({each, 5432});
        auto failure = under_test.on_answer(answer, now);
        under_test.retire([this](int node) { return node == primary; },
                          [this](int) { return is_used; }, now);
        return failure;
    }

    /// Returns the ID and host of each discovered node, as in "1a 2b- ", where the minus marks a
    /// node that is being drained.
    std::string text() const
    {
        std::string all;
        for (const auto& each : under_test.nodes())
            all += std::to_string(each.id) + each.host + (each.is_draining ? "- " : " ");
        return all;
    }

    config::settings settings;
    reconciler under_test;
    clock::time_point now{1h};
    int primary = 0;
    bool is_used = false;
};

}  // namespace

TEST_CASE("A discovered node is drained when three server lists in a row lack it")
{
    discovery_fixture cluster;
    cluster.report_hosts({"a", "b", "rw"});
    cluster.report_hosts({"a"});
    for (int i = 0; i < 9; ++i) cluster.report_hosts({"a"}, 1s);
    CHECK(cluster.text() == "1a 2b ");
    cluster.report_hosts({"a"});
    CHECK(cluster.text() == "1a 2b- ");
    SECTION("its ID is free when it has no connections")
    {
        cluster.report_hosts({"a"});
        cluster.report_hosts({"a", "c"});
        CHECK(cluster.text() == "1a 2c ");
    }
    SECTION("connections keep it until recovery_timeout")
    {
        cluster.is_used = true;
        cluster.report_hosts({"a"}, cluster.settings.recovery_timeout - 1s);
        CHECK(cluster.text() == "1a 2b- ");
        cluster.report_hosts({"a"});
        CHECK(cluster.text() == "1a ");
    }
    SECTION("it stays if it is listed again")
    {
        cluster.report_hosts({"a", "B"});
        CHECK(cluster.text() == "1a 2b ");
    }
    SECTION("it stays if it has become the primary")
    {
        cluster.primary = 2;
        cluster.report_hosts({"a"});
        CHECK(cluster.text() == "1a 2b ");
    }
}

TEST_CASE("An unusable list of servers changes no node")
{
    discovery_fixture cluster;
    cluster.report_hosts({"a"});
    std::set<std::string> many;
    for (int i = 0; i < 129; ++i) many.insert("h" + std::to_string(i));
    for (int i = 0; i < 5; ++i) {
        CHECK(cluster.report_hosts({}) == "the list of servers is empty");
        CHECK(cluster.report_hosts({"b", "/tmp"}) == "invalid host name \"/tmp\"");
        CHECK(cluster.report_hosts(many) == "the list has more than 128 servers");
        CHECK(cluster.under_test.on_answer({{{"b", 70000}}}, cluster.now) ==
              "invalid port 70000 for host \"b\"");
        CHECK(cluster.under_test.on_answer({{{"b", 1}}, "timeout"}, cluster.now) == "timeout");
    }
    CHECK(cluster.text() == "1a ");
    many.erase("h0");
    CHECK(cluster.report_hosts(many) == "all 128 node IDs are in use");
}

TEST_CASE("A reload displaces the discovered nodes whose ID or address a backend takes")
{
    discovery_fixture cluster;
    cluster.report_hosts({"a", "b", "c", "d"});
    cluster.set_backend(1, "a");
    cluster.set_backend(2, "c");
    CHECK(cluster.under_test.displaced_by(cluster.settings) == std::vector{2, 3});
    cluster.under_test.configure(cluster.settings);
    CHECK(cluster.text() == "4d ");
    cluster.report_hosts({"a", "b", "c", "d"});
    CHECK(cluster.text() == "3b 4d ");
    cluster.settings.backend_discovery = config::discovery_source::off;
    CHECK(cluster.under_test.displaced_by(cluster.settings) == std::vector{3, 4});
}

TEST_CASE("Hundreds of replaced servers need few node IDs, and no node is removed early")
{
    const auto seed = GENERATE(range(0U, 10U));
    CAPTURE(seed);
    std::mt19937 random{seed};
    discovery_fixture cluster;
    std::vector<std::string> pods{"a", "b", "c", "d"};
    std::map<std::string, int> misses;
    for (int step = 0; step < 500; ++step) {
        pods[random() % pods.size()] = "h" + std::to_string(random() % 300);
        std::set<std::string> hosts;
        for (const auto& each : pods) {
            if (random() % 3 != 0) hosts.insert(each);
        }
        cluster.is_used = random() % 2 == 0;
        if (random() % 20 == 0) cluster.primary = static_cast<int>(random() % 5);
        const auto before = cluster.under_test.nodes();
        REQUIRE(cluster.report_hosts(hosts).empty() == !hosts.empty());
        for (const auto& each : before) misses[each.host] += hosts.empty() ? 0 : 1;
        for (const auto& each : hosts) {
            misses[each] = 0;
            const int id = cluster.under_test.id_of({each, 5432});
            REQUIRE((id > 0 && id < 32));
        }
        for (const auto& each : before) {
            const int id = cluster.under_test.id_of({each.host, 5432});
            const bool may_leave = each.is_draining && each.id != cluster.primary &&
                                   misses[each.host] >= reconciler::miss_count_min;
            REQUIRE((id == each.id || (id < 0 && may_leave)));
        }
    }
}
