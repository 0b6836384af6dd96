// A bounded exhaustive search of synchronous_mode with three servers. Each scenario is run with
// further faults at every point between its steps. Apart from those faults, the order of steps
// is fixed. Switchovers, scripts, administrators and the repair of a former primary are not
// covered.
//
// PGTORII_SEARCH_FAULTS is the number of further faults, 1 by default. PGTORII_SEARCH_DISTANCE
// limits the steps between two of them. Catch2's option -s shows the numbers of schedules.

#include "test/unit/ha/failover/search_scenarios.hpp"

#include <catch2/catch.hpp>
#include <cstdlib>

namespace pgtorii::ha::test::search {
namespace {

#if defined(__OPTIMIZE__) && !__has_feature(address_sanitizer) && !__has_feature(thread_sanitizer)
constexpr bool is_fast_build = true;
#else
constexpr bool is_fast_build = false;
#endif

int bound_from(const char* variable, int usual)
{
    const char* const text = std::getenv(variable);
    return text ? std::stoi(text) : usual;
}

void check_all_settings(const scenario& base, const bounds& limits)
{
    for (const bool is_strict : {false, true}) {
        for (const int node_count : {1, 2}) {
            const auto found =
                run_search(base, limits, {config_for(is_strict, node_count), defect::none});
            CAPTURE(base.name, is_strict, node_count, found.schedule_count, found.step_count);
            INFO(found.failure);
            CHECK(found.failure.empty());
        }
    }
}

void check_is_found(defect planted, const scenario& base, const char* message,
                    const bounds& limits = {})
{
    CAPTURE(planted, base.name);
    CHECK_THAT(run_search(base, limits, {config_for(false, 1), planted}).failure,
               Catch::Matchers::StartsWith(message));
}

}  // namespace

TEST_CASE("synchronous_mode survives any fault at any step")
{
    const bounds limits{.faults = all_faults(),
                        .count = bound_from("PGTORII_SEARCH_FAULTS", is_fast_build ? 1 : 0),
                        .distance = bound_from("PGTORII_SEARCH_DISTANCE", bounds{}.distance)};
    for (const auto& each : all_scenarios) check_all_settings(each, limits);
}

TEST_CASE("No commit is lost if a deposed leader resumes its work at any later step")
{
    if (!is_fast_build) return check_all_settings(standby_stalls, {{{new_leader}}, 1});
    for (const auto& each : {primary_isolated, last_standby})
        check_all_settings(each, {leader_faults, 2});
    CHECK(run_search(canceled_failover, {leader_faults, 2}, {config_for(false, 1), defect::none})
              .failure == "");
}

// The tests above pass the same schedules without a defect, so each failure here is due to the
// planted one.
TEST_CASE("The exhaustive fault search detects the removal of each safeguard")
{
    const auto* const too_strong = "the record promises too much";
    const auto* const lost = "an acknowledged commit is lost";
    check_is_found(defect::no_checkpoint, first_start, too_strong);
    check_is_found(defect::no_sender_check, standby_isolated, too_strong);
    check_is_found(defect::order_before_store, last_standby, too_strong);
    check_is_found(defect::no_lock, last_standby, too_strong, {leader_faults, 1});
    check_is_found(defect::seal_without_effect, primary_isolated, lost);
    check_is_found(defect::no_promotion, primary_isolated, "the primary is not replaced");
    if (!is_fast_build) return;
    check_is_found(defect::no_barrier, standby_isolated, too_strong, {all_faults(), 1});
    check_is_found(defect::no_token_check, canceled_failover, lost, {leader_faults, 2});
}

}  // namespace pgtorii::ha::test::search
