#include "ha/record/node_identity.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <random>
#include <string_view>

using namespace pgtorii::ha;

namespace {

/// Each letter is the identity of one server, and its index is the node ID.
cluster_config config_with_servers(std::string_view letters)
{
    cluster_config config;
    for (const char letter : letters) {
        auto& node = config.nodes.emplace_back();
        node.id = static_cast<int>(config.nodes.size()) - 1;
        node.identity = letter;
    }
    return config;
}

/// Each entry is named after its server's letter, so that a test can see where renumbering moves
/// it.
cluster_record record_with_servers(std::string_view letters, int primary)
{
    cluster_record record{.primary = primary, .has_history = true};
    for (const char letter : letters) record.nodes.push_back({.name = {letter}});
    renumber_nodes(record, config_with_servers(letters));
    return record;
}

std::string entries_of(const cluster_record& record)
{
    std::string letters;
    for (const auto& node : record.nodes) letters += node.name.empty() ? "-" : node.name;
    return letters;
}

}  // namespace

TEST_CASE("The cluster record follows a server to its new node id")
{
    const auto check = [](std::string_view after, std::string_view entries, int primary) {
        INFO(after);
        auto record = record_with_servers("abc", 2);
        CHECK(renumber_nodes(record, config_with_servers(after)) == !entries.starts_with("abc"));
        CHECK(entries_of(record) == entries);
        CHECK(record.primary == primary);
        CHECK_FALSE(renumber_nodes(record, config_with_servers(after)));
    };
    check("abc", "abc", 2);
    check("acb", "acb", 1);
    check("ac", "acb", 1);
    check("bc", "bca", 1);
    check("ab", "abc", 2);
    check("xyz", "abc", 2);  // renamed
    check("xabc", "-abc", 3);
    check("axb", "a-bc", 3);
    check("abcc", "abc-", 2);
}

TEST_CASE("Renumbering backends keeps each server's record entry and its role in a failover")
{
    std::mt19937 random{1};
    std::string letters = "abcdefgh";
    for (int i = 0; i < 2000; ++i) {
        auto record = record_with_servers("abcde", 1);
        record.plan.candidate = 3;
        record.moved = {{.node = 4, .candidate = 3}};
        std::ranges::shuffle(letters, random);
        const auto after = letters.substr(0, 1 + random() % letters.size());
        INFO(after);
        renumber_nodes(record, config_with_servers(after));
        const auto entries = entries_of(record);
        for (const char letter : std::string_view{"abcde"}) {
            REQUIRE(std::ranges::count(entries, letter) == 1);
            if (after.find(letter) != after.npos)
                REQUIRE(entries.find(letter) == after.find(letter));
        }
        REQUIRE(record.node(record.primary).name + record.node(record.plan.candidate).name +
                    record.node(record.moved.at(0).node).name ==
                "bde");
    }
}

TEST_CASE("-D also discards the state of a server that has got a lower id")
{
    auto record = record_with_servers("abc", 0);
    record.edit(2).state = node_state::detached;
    apply_statuses(record, {}, config_with_servers("ac"));
    renumber_nodes(record, config_with_servers("ac"));
    CHECK(record.node(1).state == node_state::rejoining);
}
