#include "routing/catalog/facts_memo.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii::routing;

TEST_CASE("The memo is bounded in bytes, keeps no text alive, and serves no later request")
{
    constexpr std::size_t bytes_max = 10'000;
    facts_memo memo{bytes_max};
    const auto space = std::make_shared<catalog_namespace>();
    std::vector<query_facts_ptr> texts;
    for (int i = 0; i < 1000; ++i) {
        const auto& text = texts.emplace_back(std::make_shared<const query_facts>());
        memo.put(space, text, 5, {.tables = {"a.t"}});
        REQUIRE(text.use_count() == 1);
        REQUIRE(memo.bytes() <= bytes_max);
        REQUIRE(memo.find(space.get(), texts.front().get(), 4) != nullptr);
        REQUIRE(memo.find(space.get(), text.get(), 6) == nullptr);
    }
}
