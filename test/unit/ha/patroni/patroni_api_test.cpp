#include "ha/patroni/patroni_api.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii::ha;

TEST_CASE("An entry of patroni_urls is a host, with a scheme and a port or without")
{
    const auto parts = [](const char* text) {
        const auto url = parse_patroni_url(text).value();
        return std::tuple(url.uses_tls, url.host, url.port);
    };
    CHECK(parts("db1") == std::tuple(false, "db1", 8008));
    CHECK(parts("https://db-1.example:9/") == std::tuple(true, "db-1.example", 9));
    CHECK(parts("http://[::1]") == std::tuple(false, "::1", 8008));
    for (const auto* text :
         {"", "http://", "ftp://a", "a:0", "a:65536", "u:p@a:1", "a/b", "a\r\nb", "[]"})
        CHECK_FALSE(parse_patroni_url(text));
}

TEST_CASE("Patroni's members are matched by host, address or name")
{
    for (const auto* text : {"", "7", "{}", R"({"members":[]})", R"({"members":7})"})
        CHECK_FALSE(parse_patroni_cluster(text));
    auto members = parse_patroni_cluster(R"({"members":[
        {"name":"a","role":"replica","host":"DB0","port":1,"tags":{"noloadbalance":true}},
        {"name":"b","role":"leader","host":"10.0.0.1","port":1,"tags":{"noloadbalance":false}},
        {"name":"c","tags":{"noloadbalance":true}}, 7, {"host":"db0","port":"x"}]})")
                       .value();
    std::vector<node_config> nodes(3);
    for (int id = 0; auto& node : nodes) {
        node.hostname = "db" + std::to_string(id);
        node.port = 1;
        node.id = id++;
    }
    nodes[2].application_name = "c";
    const auto report = match_members(members, nodes, [](int node, const patroni_member& member) {
        return node == 1 && member.host == "10.0.0.1";
    });
    CHECK(report == manager_report{true, 1, {0, 2}});
    CHECK(members[3].node == -1);
    CHECK(members[4].node == -1);
}

TEST_CASE("A node keeps noloadbalance until Patroni lists it without that tag")
{
    manager_report report;
    keep_tags(report, {{.name = "one", .host = "db1", .node = 1}}, {1, 2});
    CHECK(report.no_load_balance == std::vector{2});
}

TEST_CASE("A Patroni URL that leads to another cluster does not replace the known cluster")
{
    // Zero stands for a URL that does not respond, and for no choice.
    const auto chosen_system_identifier = [](std::initializer_list<std::uint64_t> identifiers,
                                             known_cluster known) {
        std::vector<patroni_answer> answers;
        for (const auto each : identifiers)
            answers.push_back({.failure = each == 0 ? "timeout" : "", .system_identifier = each});
        const auto answer = choose_answer(answers, known);
        CHECK(answer.failure.empty() == (answer.system_identifier != 0));
        return answer.system_identifier;
    };
    CHECK(chosen_system_identifier({0, 0}, {}) == 0);
    CHECK(chosen_system_identifier({0, 0, 1}, {}) == 1);
    CHECK(chosen_system_identifier({2, 1, 1}, {}) == 1);
    CHECK(chosen_system_identifier({1, 2}, {}) == 0);
    CHECK(chosen_system_identifier({0, 1, 2}, {}) == 0);
    const known_cluster running{.system_identifier = 1, .responds = true};
    const known_cluster stopped{.system_identifier = 1, .responds = false};
    CHECK(chosen_system_identifier({2, 2, 1}, stopped) == 1);
    CHECK(chosen_system_identifier({2, 2, 0}, stopped) == 0);
    CHECK(chosen_system_identifier({2, 2}, running) == 0);
    CHECK(chosen_system_identifier({2, 2}, stopped) == 2);
}
