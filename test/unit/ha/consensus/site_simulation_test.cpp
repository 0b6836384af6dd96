// Simulated sites with random faults around a healthy primary. PGTORII_SEED sets the first seed.

#include "test/unit/ha/consensus/site_simulation.hpp"

#include "test/unit/rounds.hpp"

#include <catch2/catch.hpp>

#include <cstdlib>
#include <string>

namespace pgtorii::ha::simulation {
namespace {

/// Returns the first few violations, or an empty string.
std::string violations_of_sites(std::uint64_t count, handover_rules rules, int wanted)
{
    const char* const first = std::getenv("PGTORII_SEED");
    const std::uint64_t begin = first ? std::strtoull(first, nullptr, 10) : 1;
    std::string violations;
    for (auto seed = begin; seed < begin + count && wanted > 0; ++seed) {
        site_simulation site{seed, rules};
        try {
            site.run();
        } catch (const invariant_violation& violation) {
            violations += "seed " + std::to_string(seed) + ": " + violation.what() + ":" +
                          site.describe_faults() + site.describe() + "\n";
            --wanted;
        }
    }
    return violations;
}

}  // namespace

TEST_CASE("A healthy primary is served despite cuts, lost carriers and full disks")
{
    const auto violations = violations_of_sites(test::rounds(100U), {}, 8);
    INFO(violations);
    CHECK(violations.empty());
}

TEST_CASE("A site whose leader does not hand over is not served")
{
    const auto rules =
        GENERATE(handover_rules{.for_primary = false}, handover_rules{.for_carrier = false});
    CHECK_THAT(violations_of_sites(200, rules, 1),
               Catch::Contains("a healthy primary is not served"));
}

}  // namespace pgtorii::ha::simulation
