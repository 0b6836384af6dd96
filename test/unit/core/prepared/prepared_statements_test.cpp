#include "core/prepared/prepared_statements.hpp"

#include <catch2/catch.hpp>

#include <cstddef>
#include <set>
#include <string>

using namespace pgtorii;

TEST_CASE("Equal contents have one id, until there are too many to be known")
{
    constexpr std::size_t bytes_max = 10'000;
    core::statement_ids ids{0, bytes_max};
    const auto first = ids.content_of("SELECT 1");
    CHECK(ids.content_of("SELECT 1") == first);
    CHECK(ids.content_of("SELECT 2") != first);

    std::set<std::uint64_t> given;
    for (std::size_t number = 0; number < bytes_max; ++number)
        given.insert(ids.content_of("SELECT " + std::to_string(number)));
    CHECK(given.size() == bytes_max);
    // Never an old id for something else: a link may still have that.
    CHECK(given.count(ids.content_of("SELECT 1")) == 0);
}
