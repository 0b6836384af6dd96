// Thousands of simulated watchdog runs with random faults. PGTORII_SIMULATIONS sets their number,
// PGTORII_SEED sets the first seed, and PGTORII_TRACE prints the events.

#include "test/unit/ha/consensus/fault_simulation.hpp"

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

/// Returns the invariant violation that this seed causes, or nullopt if there is none.
std::optional<std::string> violation_of(std::uint64_t seed, consensus_rules rules = {})
{
    fault_simulation history{seed, rules};
    try {
        history.run();
    } catch (const invariant_violation& invariant) {
        return "seed " + std::to_string(seed) + ", after " +
               std::to_string(history.now() / millisecond) + " ms: " + invariant.what() +
               history.describe();
    }
    return std::nullopt;
}

}  // namespace

TEST_CASE("The watchdog keeps its invariants under random failures of nodes, disks and networks")
{
    const auto begin = number_from("PGTORII_SEED", 1);
    const auto end = begin + number_from("PGTORII_SIMULATIONS", default_seed_count);
    std::string violations;
    int violation_count = 0;
    for (auto seed = begin; seed < end; ++seed) {
        const auto violation = violation_of(seed);
        if (violation && ++violation_count <= 5) violations += *violation + "\n";
    }
    INFO(violations);
    CHECK(violation_count == 0);
}

TEST_CASE("The same seed gives the same simulation")
{
    for (std::uint64_t seed = 1; seed <= 20; ++seed) {
        fault_simulation one{seed}, other{seed};
        one.run();
        other.run();
        CHECK(one.describe() == other.describe());
        CHECK(one.event_hash() == other.event_hash());
    }
}

// Shows that the simulation can detect mistakes in the consensus algorithm.
TEST_CASE("Disabling any rule of the consensus violates an invariant")
{
    if (is_slow) return;  // finding a violation may take thousands of seeds
    consensus_rules rules;
    const auto is_caught = [&rules] {
        for (std::uint64_t seed = 1; seed <= default_seed_count; ++seed) {
            if (violation_of(seed, rules)) return true;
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
    SECTION("a node holds a pre-vote before it becomes a candidate")
    {
        rules.uses_pre_vote = false;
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
