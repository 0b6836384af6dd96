#include "routing/rules/choose_node.hpp"

#include <catch2/catch.hpp>

#include <array>
#include <random>

using namespace pgtorii;

TEST_CASE("Keys follow the weights, and a change of one node moves no key between the others")
{
    constexpr int node_count = 5;
    constexpr int key_count = 4000;
    const auto seed = GENERATE(range(1U, 21U));
    CAPTURE(seed);
    std::mt19937 random{seed};
    ha::cluster_view before;
    before.primary = 0;
    double total = 0;
    for (int id = 0; id < node_count; ++id) {
        auto& node = before.nodes.emplace_back();
        node.id = id;
        node.status = ha::node_status::up;
        total += node.weight_normalized = static_cast<double>(random() % 5 + (id < 2 ? 0 : 1));
    }
    auto after = before;
    auto& lowered = after.nodes[random() % node_count];
    lowered.weight_normalized /= 2;
    if (seed % 2 == 0) lowered.status = ha::node_status::down;

    std::array<double, node_count> shares{};
    for (std::uint64_t key = 0; key < key_count; ++key) {
        const int node = routing::choose_node_by_key(before, nullptr, key);
        shares.at(static_cast<std::size_t>(node)) += 1.0 / key_count;
        const int next = routing::choose_node_by_key(after, nullptr, key);
        if (!after.is_valid(next) || (node != lowered.id && next != node)) FAIL("key " << key);
    }
    for (std::size_t id = 0; id < shares.size(); ++id)
        CHECK(shares[id] == Approx(before.nodes[id].weight_normalized / total).margin(0.03));
}
