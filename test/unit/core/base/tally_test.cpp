#include "core/base/tally.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii;
using namespace std::chrono_literals;

TEST_CASE("Each duration falls into the first bucket whose bound it does not exceed")
{
    for (std::size_t i = 0; i + 1 < duration_counts::class_count; ++i) {
        const auto end = duration_counts::end_of(i);
        CHECK(duration_counts::class_of(end) == i);
        CHECK(duration_counts::class_of(end + 1us) == i + 1);
    }
    CHECK(duration_counts::class_of(0us) == 0);
    CHECK(duration_counts::class_of(24h) == duration_counts::class_count - 1);
}

TEST_CASE("A shared histogram returns the durations that were added")
{
    duration_tally tally;
    tally.add(3ms);
    tally.add(10h);
    const auto seen = tally.get();
    CHECK(seen.total() == 2);
    CHECK(seen.of_class.back() == 1);
    CHECK(seen.sum == 10h + 3ms);
}
