#include "core/base/counters.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii;
using namespace std::chrono_literals;

TEST_CASE("Each duration falls into the first bucket whose bound it does not exceed")
{
    for (std::size_t i = 0; i + 1 < duration_counts::bucket_count; ++i) {
        const auto end = duration_counts::end_of(i);
        CHECK(duration_counts::bucket_of(end) == i);
        CHECK(duration_counts::bucket_of(end + 1us) == i + 1);
    }
    CHECK(duration_counts::bucket_of(0us) == 0);
    CHECK(duration_counts::bucket_of(24h) == duration_counts::bucket_count - 1);
}

TEST_CASE("A shared histogram returns the durations that were added")
{
    duration_histogram relaxed_counter;
    relaxed_counter.add(3ms);
    relaxed_counter.add(10h);
    const auto seen = relaxed_counter.get();
    CHECK(seen.total() == 2);
    CHECK(seen.buckets.back() == 1);
    CHECK(seen.sum == 10h + 3ms);
}
