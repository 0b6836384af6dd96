#include "core/runtime/log/log_repeats.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii;
using namespace std::chrono_literals;
using config::message_level;
using runtime::log::repeats;

namespace {

/// Logs entries from one source location, at times that the test sets.
struct repeating_logger {
    repeats limiter;
    clock::time_point now{};
    std::string host;

    bool writes(std::string_view text, message_level level = message_level::log,
                const std::source_location& where = std::source_location::current())
    {
        return limiter.should_write(level, text, host, where, now);
    }
    std::uint64_t count_of_written(std::string_view text, int times)
    {
        std::uint64_t count = 0;
        for (int i = 0; i < times; ++i) count += writes(text) ? 1 : 0;
        return count;
    }
};

}  // namespace

TEST_CASE("Ten identical log entries are written per second, and the rest are counted")
{
    repeating_logger log;
    CHECK(log.count_of_written("no", 10) == 10);
    CHECK(log.limiter.take_ended(log.now + 999ms).empty());
    SECTION("ten entries cause no summary")
    {
        CHECK(log.limiter.take_ended(log.now + 1s).empty());
    }
    SECTION("the suppressed entries are reported after the second, and the count restarts")
    {
        CHECK(log.count_of_written("no", 990) == 0);
        CHECK(log.limiter.take_ended(log.now + 999ms).empty());
        const auto summaries = log.limiter.take_ended(log.now + 1s);
        REQUIRE(summaries.size() == 1);
        CHECK(summaries[0].count == 990);
        CHECK(summaries[0].text == "no");
        CHECK(log.count_of_written("no", 11) == 10);
    }
    SECTION("another text, level or source location is counted separately")
    {
        CHECK(log.writes("yes"));
        CHECK(log.writes("no", message_level::warning));
        CHECK(log.writes("no", message_level::log, std::source_location::current()));
        CHECK_FALSE(log.count_of_written("no", 1));
    }
    SECTION("another client host is counted separately, so that a flood cannot hide it")
    {
        log.host = "10.0.0.7";
        CHECK(log.count_of_written("no", 20) == 10);
        CHECK(log.limiter.take_ended(log.now + 1s).front().host == "10.0.0.7");
    }
    SECTION("floods that alternate are both bounded")
    {
        std::uint64_t count = 0;
        for (int i = 0; i < 100; ++i)
            count += log.count_of_written("a", 1) + log.count_of_written("b", 1);
        CHECK(count == 20);
        CHECK(log.limiter.take_ended(clock::time_point::max()).size() == 2);
    }
}

TEST_CASE("The memory for tracking repeated log entries is bounded")
{
    repeating_logger log;
    CHECK(log.count_of_written("flood", 20) == 10);
    for (int i = 0; i < 10'000; ++i) REQUIRE(log.writes("text " + std::to_string(i)));
    SECTION("a flood is still recognized after many other texts")
    {
        CHECK(log.count_of_written("flood", 1) == 0);
    }
    SECTION("a long text is identified by its prefix and its length")
    {
        const std::string text(100'000, 'x');
        CHECK(log.count_of_written(text, 20) == 10);
        CHECK(log.count_of_written(text + 'x', 1) == 1);
        const auto summaries = log.limiter.take_ended(clock::time_point::max());
        REQUIRE(summaries.size() == 2);
        CHECK(summaries[1].text.size() == repeats::text_bytes_max);
    }
    SECTION("floods beyond the tracking limit are not suppressed")
    {
        for (std::size_t i = 0; i < repeats::text_count_max; ++i)
            log.count_of_written("flood " + std::to_string(i), 20);
        CHECK(log.count_of_written("one more", 20) == 20);
        CHECK(log.limiter.take_ended(clock::time_point::max()).size() == repeats::text_count_max);
    }
}
