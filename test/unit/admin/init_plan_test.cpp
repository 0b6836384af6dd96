#include "admin/init/init_plan.hpp"

#include "admin/init/init_advice.hpp"
#include "admin/init/init_files.hpp"
#include "admin/init/init_names.hpp"

#include <catch2/catch.hpp>

#include <map>
#include <sstream>

namespace pgtorii::admin::init {
namespace {

survey three_servers()
{
    survey cluster;
    for (const auto* const host : {"192.0.2.1", "192.0.2.2", "192.0.2.3"})
        cluster.servers.push_back({{host, 5432}, "15/main", 97});
    cluster.role = "pgtorii";
    cluster.is_superuser = cluster.can_create_roles = cluster.can_read_passwords = true;
    return cluster;
}

plan plan_for(std::vector<std::string> options, const survey& cluster = three_servers())
{
    options.emplace_back("host=192.0.2.1");
    return make_plan(read_request(options), {}, cluster);
}

constexpr const char* same_hosts = "--hosts=192.0.2.1,192.0.2.2,192.0.2.3";

TEST_CASE("The timeouts of init add up to the detection time")
{
    for (int total = 4; total <= 600; ++total) {
        const auto times = health_check_timing_for(std::chrono::seconds{total});
        REQUIRE(times.period + 2 * times.timeout + health_check_timing::retry_delay == total);
        REQUIRE(times.period >= 1);
        REQUIRE(total - times.period > total / 2);  // a stall of half the time is tolerated
        REQUIRE(times.leader_timeout >= 3);
        REQUIRE(times.leader_timeout != 30);
    }
}

TEST_CASE("init refuses a site that cannot work")
{
    const std::pair<std::vector<std::string>, const char*> cases[] = {
        {{"--hosts=192.0.2.1,192.0.2.2"}, "at least three"},
        {{"--hosts=192.0.2.1,192.0.2.2,192.0.2.1"}, "the same host"},
        {{"--hosts=192.0.2.1,192.0.2.2,../etc"}, "invalid name"},
        {{"--hosts=192.0.2.1,192.0.2.2,localhost"}, "cannot connect to"},
        {{"--virtual-ip=192.0.2.9"}, "requires --hosts"},
        {{same_hosts, "--virtual-ip=192.0.2.2"}, "unused address"},
        {{same_hosts, "--virtual-ip=192.0.2.9/33", "--interface=eth0"}, "prefix length"},
        {{same_hosts, "--virtual-ip=192.0.2.9", "--interface=eth0,eth1"}, "one for each host"},
        {{same_hosts, "--listen-addresses=localhost"}, "must be *"},
        {{"--detection-time=3"}, "between 4 and 600"}};
    for (const auto& each : cases)
        CHECK_THROWS_WITH(plan_for(each.first), Catch::Contains(each.second));
    auto cluster = three_servers();
    cluster.synchronous_names = "\"15/main\"";
    CHECK_THROWS_WITH(plan_for({same_hosts}, cluster), Catch::Contains("several standbys"));
    cluster.is_superuser = false;
    CHECK_THROWS_WITH(plan_for({same_hosts, "--synchronous"}, cluster),
                      Catch::Contains("superuser"));
}

TEST_CASE("The hosts of a site divide the connections unless they have a virtual IP")
{
    CHECK(plan_for({same_hosts}).pool_size() == 22);
    CHECK(plan_for({same_hosts, "--virtual-ip=192.0.2.9", "--interface=eth0"}).pool_size() == 67);
}

TEST_CASE("Each host of a site gets only the files that it needs")
{
    std::map<std::string, std::string> files;
    for (const auto& each :
         make_files(plan_for({"--hosts=192.0.2.1,192.0.2.2,192.0.2.7", "--virtual-ip=192.0.2.9/24",
                              "--interface=a,b,c"})))
        files[each.name] = each.content.view();
    CHECK(files.at("192.0.2.7/pgpool_node_id") == "2\n");
    CHECK_THAT(files.at("192.0.2.7/pgpool.conf"), Catch::Contains("add $_IP_$/24 dev c"));
    CHECK(!files.contains("192.0.2.7/rejoin.pgpass"));
    CHECK(files.contains("192.0.2.3/rejoin.pgpass"));
    CHECK(!files.contains("192.0.2.3/pool_passwd"));
}

std::string advice_for(const survey& cluster, bool has_errors)
{
    plan setup{};
    setup.cluster = cluster;
    setup.node_names = node_names_of(cluster);
    std::ostringstream terminal;
    print_advice(setup, has_errors, terminal);
    return terminal.str();
}

TEST_CASE("init asks to correct errors before pgtorii is started")
{
    CHECK_THAT(advice_for(three_servers(), true),
               Catch::Contains("errors above before you continue.\nStart pgtorii"));
    CHECK_THAT(advice_for(three_servers(), false), !Catch::Contains("errors"));
}

TEST_CASE("init points out a standby that is named walreceiver")
{
    auto cluster = three_servers();
    CHECK_THAT(advice_for(cluster, false), !Catch::Contains("default name"));
    cluster.servers[1].application_name = "walreceiver";
    CHECK_THAT(advice_for(cluster, false), Catch::Contains("Node 1 has the default name"));
}

TEST_CASE("Only default names are replaced with host names")
{
    survey cluster;
    cluster.servers = {{{"db1.example.org", 5432}, ""},
                       {{"db2", 5432}, "15/main"},
                       {{"db2", 5433}, "walreceiver"},
                       {{"db3", 5432}, "reports"}};
    CHECK(node_names_of(with_host_based_names(cluster)) ==
          std::vector<std::string>{"db1", "db2", "server2", "reports"});
}

}  // namespace
}  // namespace pgtorii::admin::init
