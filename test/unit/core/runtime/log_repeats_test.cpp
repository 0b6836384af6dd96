#include "core/runtime/log_repeats.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii;
using namespace std::chrono_literals;
using config::message_level;
using runtime::log::repeats;

namespace {

/// Entries from one place, at times that the test sets.
struct writer {
    repeats bounds;
    clock::time_point now{};
    std::string host;

    bool writes(std::string_view text, message_level level = message_level::log,
                const std::source_location& where = std::source_location::current())
    {
        return bounds.lets_pass(level, text, host, where, now);
    }
    std::uint64_t count_of_written(std::string_view text, int times)
    {
        std::uint64_t count = 0;
        for (int i = 0; i < times; ++i) count += writes(text) ? 1 : 0;
        return count;
    }
};

}  // namespace

TEST_CASE("Of equal log entries ten are written in a second, and the others counted")
{
    writer log;
    CHECK(log.count_of_written("no", 10) == 10);
    CHECK(log.bounds.take_ended(log.now + 999ms).empty());
    SECTION("ten are no flood")
    {
        CHECK(log.bounds.take_ended(log.now + 1s).empty());
    }
    SECTION("the rest is told when the second is over, and the next one begins anew")
    {
        CHECK(log.count_of_written("no", 990) == 0);
        CHECK(log.bounds.take_ended(log.now + 999ms).empty());
        const auto told = log.bounds.take_ended(log.now + 1s);
        REQUIRE(told.size() == 1);
        CHECK(told[0].count == 990);
        CHECK(told[0].text == "no");
        CHECK(log.count_of_written("no", 11) == 10);
    }
    SECTION("another text, level or place is another entry")
    {
        CHECK(log.writes("yes"));
        CHECK(log.writes("no", message_level::warning));
        CHECK(log.writes("no", message_level::log, std::source_location::current()));
        CHECK_FALSE(log.count_of_written("no", 1));
    }
    SECTION("so is one about a client of another host, so that none hides behind the others")
    {
        log.host = "10.0.0.7";
        CHECK(log.count_of_written("no", 20) == 10);
        CHECK(log.bounds.take_ended(log.now + 1s).front().host == "10.0.0.7");
    }
    SECTION("floods that alternate are both bounded")
    {
        std::uint64_t count = 0;
        for (int i = 0; i < 100; ++i)
            count += log.count_of_written("a", 1) + log.count_of_written("b", 1);
        CHECK(count == 20);
        CHECK(log.bounds.take_ended(clock::time_point::max()).size() == 2);
    }
}

TEST_CASE("What is kept of log entries is bounded")
{
    writer log;
    CHECK(log.count_of_written("flood", 20) == 10);
    for (int i = 0; i < 10'000; ++i) REQUIRE(log.writes("text " + std::to_string(i)));
    SECTION("a flood is still known behind many other texts")
    {
        CHECK(log.count_of_written("flood", 1) == 0);
    }
    SECTION("of a long text the beginning is kept, and its length counts")
    {
        const std::string text(100'000, 'x');
        CHECK(log.count_of_written(text, 20) == 10);
        CHECK(log.count_of_written(text + 'x', 1) == 1);
        const auto told = log.bounds.take_ended(clock::time_point::max());
        REQUIRE(told.size() == 2);
        CHECK(told[1].text.size() == repeats::text_bytes_max);
    }
    SECTION("more floods at a time than can be followed are written")
    {
        for (std::size_t i = 0; i < repeats::text_count_max; ++i)
            log.count_of_written("flood " + std::to_string(i), 20);
        CHECK(log.count_of_written("one more", 20) == 20);
        CHECK(log.bounds.take_ended(clock::time_point::max()).size() == repeats::text_count_max);
    }
}
