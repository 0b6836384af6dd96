#include "admin/problems/certificate_problems.hpp"
#include "admin/problems/cluster_problems.hpp"
#include "admin/problems/login_problems.hpp"
#include "admin/problems/problem_list.hpp"
#include "admin/problems/server_problems.hpp"
#include "admin/problems/watchdog_problems.hpp"
#include "ha/record/replication.hpp"

#include <catch2/catch.hpp>

namespace pgtorii::admin::problems {
namespace {

using namespace std::chrono_literals;

ha::moment moment_at_second(std::chrono::seconds time)
{
    return {clock::time_point{time}, std::chrono::system_clock::time_point{time}};
}

std::string codes_of(const std::vector<problem>& all)
{
    std::string text;
    for (const auto& each : all) text += (text.empty() ? "" : " ") + std::string{each.code};
    return text;
}

}  // namespace

TEST_CASE("A problem appears once, keeps its time while its text changes, and is resolved once")
{
    problem_list list;
    CHECK(codes_of(list.update({{.code = "a", .detail = "1 MB"}}, moment_at_second(1s)).appeared) ==
          "a");
    const auto second =
        list.update({{.code = "a", .detail = "2 MB"}, {.code = "b", .level = severity::error}},
                    moment_at_second(2s));
    CHECK(codes_of(second.appeared) == "b");
    REQUIRE(codes_of(list.current()) == "b a");
    CHECK(list.current()[1].since == moment_at_second(1s).wall);
    CHECK(list.current()[1].detail == "2 MB");
    CHECK(codes_of(list.update({}, moment_at_second(3s)).resolved) == "b a");
    CHECK(list.update({}, moment_at_second(4s)).resolved.empty());
}

TEST_CASE("A condition is listed only after it has outlasted its grace period without a break")
{
    problem_list list;
    const problem election{.code = "a", .grace = 5s};
    CHECK(list.update({election}, moment_at_second(1s)).appeared.empty());
    CHECK(list.update({}, moment_at_second(2s)).resolved.empty());
    CHECK(list.update({election}, moment_at_second(7s)).appeared.empty());
    CHECK(codes_of(list.update({election}, moment_at_second(12s)).appeared) == "a");
    list.update({{.code = "a", .grace = 60s}}, moment_at_second(13s));
    CHECK(codes_of(list.current()) == "a");
}

TEST_CASE("A standby gets time to follow a new primary before it is reported")
{
    configuration conf;
    conf.cluster.mode = config::clustering_mode::streaming_replication;
    ha::cluster_view view;
    ha::cluster_evidence seen;
    for (const int id : {0, 1}) {
        view.nodes.emplace_back().id = id;
        auto& server = seen.servers.emplace_back();
        server.config.id = id;
        server.config.is_configured = server.answers = server.has_facts = true;
        server.facts.in_recovery = id == 1;
        conf.cluster.nodes.push_back(server.config);
    }
    ha::cluster_record record{.primary = 0};
    const auto listed_after = [&](std::chrono::seconds delay) {
        problem_list list;
        for (const auto time : {0s, delay})
            list.update(find_cluster_problems(conf, view, seen, record), moment_at_second(time));
        return codes_of(list.current());
    };
    CHECK(listed_after(0s) == "standby_not_streaming");
    record.edit(1).needs_repointing = true;
    CHECK(listed_after(29s).empty());
    CHECK(listed_after(30s) == "standby_not_streaming");
    seen.servers[1].facts.seal = "1";
    view.nodes[1].status = ha::node_status::down;
    CHECK(listed_after(29s).empty());
    CHECK(listed_after(30s) == "standby_sealed node_down");
    seen.servers[1].answers = false;
    CHECK(listed_after(0s) == "node_down");

    const auto hint = [&] { return find_cluster_problems(conf, view, seen, record).back().hint; };
    seen.servers[1].probed_at = moment_at_second(1s).now;
    CHECK_THAT(hint(), Catch::StartsWith("Start PostgreSQL"));
    seen.servers[1].is_untrusted = true;
    CHECK_THAT(hint(), Catch::Contains("Renew the certificate"));
}

TEST_CASE("A certificate is reported shortly before it expires")
{
    const auto found = [](int life_days, int age_days) {
        const certificate one{"ssl_cert", {}, std::chrono::sys_days{std::chrono::days{life_days}}};
        return codes_of(
            find_expiring_certificates({one}, moment_at_second(std::chrono::days{age_days}).wall));
    };
    CHECK(found(365, 350).empty());
    CHECK(found(365, 352) == "certificate_expiring");
    CHECK(found(365, 366) == "certificate_expired");
    CHECK(found(6, 4).empty());
    CHECK(found(6, 5) == "certificate_expiring");
    CHECK(found(2'900'000, 1).empty());
}

TEST_CASE("Of two primaries, one is named for rejoin only if it is known to be the wrong one")
{
    ha::cluster_evidence seen;
    for (const int id : {0, 1}) {
        auto& server = seen.servers.emplace_back();
        server.config.id = id;
        server.answers = true;
        server.facts.timeline = id == 0 ? 1 : 2;
    }
    ha::cluster_record record{.primary = 0, .has_history = true, .timeline = 1};
    const auto node_to_rejoin = [&] { return find_extra_primaries(seen, record).at(0).node; };
    CHECK(node_to_rejoin() == -1);
    SECTION("a switchover has fenced it")
    {
        seen.servers[0].facts.fenced_timeline = 1;
        CHECK(node_to_rejoin() == 0);
        CHECK(codes_of(find_extra_primaries(seen, record)) == "former_primary");
    }
    SECTION("a failover has replaced it")
    {
        record.primary = 1;
        record.timeline = 2;
        CHECK(node_to_rejoin() == 0);
    }
    SECTION("it was promoted beside the primary")
    {
        record.edit(1).history = ha::node_history::diverged;
        CHECK(node_to_rejoin() == 1);
    }
}

TEST_CASE("A discovered primary with two addresses is no split brain, and keeps its standbys")
{
    ha::cluster_evidence seen;
    for (const int id : {0, 1, 2}) {
        auto& server = seen.servers.emplace_back();
        server.config.id = id;
        server.config.hostname = "host" + std::to_string(id);
        server.config.is_configured = server.config.is_discovered = server.answers = true;
        server.facts.timeline = 1;
        server.facts.lsn = 100;
        server.facts.start_time = id == 2 ? "2000" : "1000";
        if (id != 2) server.facts.receivers.emplace_back().application_name = "standby";
    }
    auto& standby = seen.servers[2];
    standby.facts.in_recovery = standby.facts.is_receiving = true;
    standby.facts.standby_name = GENERATE("standby", "unlisted");
    standby.facts.sender_host = GENERATE("host1", "replication-network");
    standby.facts.sender_port = seen.servers[1].config.port;
    const ha::cluster_record record{.primary = 0, .has_history = true, .timeline = 1};
    CHECK(find_extra_primaries(seen, record).empty());
    CHECK(ha::history_of(record, seen, standby) == ha::node_history::current);

    auto with_second_primary = seen;
    with_second_primary.servers[0].answers = false;
    with_second_primary.servers[2].facts.in_recovery = false;
    CHECK(codes_of(find_extra_primaries(with_second_primary, record)) == "split_brain");

    seen.servers[1].facts.start_time = "1001";
    CHECK(codes_of(find_extra_primaries(seen, record)) == "split_brain");
    CHECK(ha::history_of(record, seen, standby) == ha::node_history::diverged);
}

TEST_CASE("Every watchdog node reports a missing virtual IP")
{
    ha::watchdog_report report{.is_on = true,
                               .self = 0,
                               .leader = 0,
                               .delegate_ip = "10.0.0.9",
                               .address_step = "holding"};
    for (const int id : {0, 1}) report.members.emplace_back().id = id;
    const auto found = [&] { return codes_of(find_watchdog_problems(report)); };
    CHECK(found().empty());
    report.address_step = "raising";
    report.address_failure = "No such device";
    CHECK(find_watchdog_problems(report).at(0).detail == "No such device");
    report.leader = 1;
    CHECK(found().empty());
    report.members[1].has_address_failed = true;
    CHECK(found() == "virtual_ip_missing");
    report.leader = -1;
    report.members[1].connection_failure = "Connection refused";
    CHECK(found() == "no_quorum virtual_ip_missing watchdog_node_lost");
}

TEST_CASE("A failed lookup test blocks logins only if it would fail for every client")
{
    config::settings values;
    values.enable_pool_hba = true;
    const core::login_rules rules;
    CHECK(blocks_logins({.query_sqlstate = "42883"}, values, rules, true));
    CHECK_FALSE(blocks_logins({.query_sqlstate = "P0002"}, values, rules, true));
    CHECK_FALSE(blocks_logins({.query_sqlstate = "57014"}, values, rules, true));
    CHECK_FALSE(blocks_logins({.rejection = ha::login_rejection{}}, values, rules, false));
    values.enable_pool_hba = false;  // the server then authenticates the client
    CHECK_FALSE(blocks_logins({.query_sqlstate = "42883"}, values, rules, true));
}

}  // namespace pgtorii::admin::problems
