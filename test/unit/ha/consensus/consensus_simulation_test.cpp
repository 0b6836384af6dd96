// Thousands of histories of a watchdog, full of faults. PGTORII_SIMULATIONS tells how many,
// PGTORII_SEED which is the first one, and with PGTORII_TRACE each one tells what happens.

#include "test/unit/ha/consensus/consensus_storm.hpp"

#include "test/unit/rounds.hpp"

#include <catch2/catch.hpp>

#include <cstdlib>
#include <optional>
#include <string>

using namespace pgtorii::ha;
using namespace pgtorii::ha::simulation;

namespace {

#if __has_feature(address_sanitizer) || __has_feature(thread_sanitizer)
constexpr std::uint64_t default_seed_count = pgtorii::test::rounds(200U);
constexpr bool is_slow = true;
#else
constexpr std::uint64_t default_seed_count = 5000;
constexpr bool is_slow = false;
#endif

std::uint64_t number_from(const char* variable, std::uint64_t otherwise)
{
    const char* const text = std::getenv(variable);
    return text ? std::strtoull(text, nullptr, 10) : otherwise;
}

/// Why this history breaks a promise; nullopt: it doesn't.
std::optional<std::string> flaw_of(std::uint64_t seed, consensus_rules rules = {})
{
    storm history{seed, rules};
    try {
        history.run();
    } catch (const broken& promise) {
        return "seed " + std::to_string(seed) + ", after " +
               std::to_string(history.now() / millisecond) + " ms: " + promise.what() +
               history.describe();
    }
    return std::nullopt;
}

}  // namespace

TEST_CASE("However members and disks and networks fail: the watchdog keeps its promises")
{
    const auto begin = number_from("PGTORII_SEED", 1);
    const auto end = begin + number_from("PGTORII_SIMULATIONS", default_seed_count);
    std::string flaws;
    int flaw_count = 0;
    for (auto seed = begin; seed < end; ++seed) {
        const auto flaw = flaw_of(seed);
        if (flaw && ++flaw_count <= 5) flaws += *flaw + "\n";
    }
    INFO(flaws);
    CHECK(flaw_count == 0);
}

TEST_CASE("The same seed is the same history")
{
    for (std::uint64_t seed = 1; seed <= 20; ++seed) {
        storm one{seed}, other{seed};
        one.run();
        other.run();
        CHECK(one.describe() == other.describe());
        CHECK(one.trace() == other.trace());
    }
}

// A simulation that misses a mistake is worth nothing: this one must find each of them.
TEST_CASE("A consensus without one of its rules breaks a promise")
{
    if (is_slow) return;  // it may take thousands of histories
    consensus_rules rules;
    const auto is_caught = [&rules] {
        for (std::uint64_t seed = 1; seed <= default_seed_count; ++seed) {
            if (flaw_of(seed, rules)) return true;
        }
        return false;
    };
    SECTION("a vote is on disk before it is sent")
    {
        rules.writes_before_vote = false;
        CHECK(is_caught());
    }
    SECTION("no vote soon after a start")
    {
        rules.waits_after_start = false;
        CHECK(is_caught());
    }
    SECTION("a lease is counted from the sending")
    {
        rules.leases_from_sending = false;
        CHECK(is_caught());
    }
    SECTION("a member asks before it stands")
    {
        rules.asks_before_standing = false;
        CHECK(is_caught());
    }
    SECTION("a new leader writes the newest state in its own term")
    {
        rules.renews_state_first = false;
        CHECK(is_caught());
    }
    SECTION("a successor inherits the grants")
    {
        rules.inherits_grants = false;
        CHECK(is_caught());
    }
    SECTION("a grant ends before the lease")
    {
        rules.grants_inside_lease = false;
        CHECK(is_caught());
    }
}
