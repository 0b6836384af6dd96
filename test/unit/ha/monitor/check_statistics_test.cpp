#include "ha/monitor/check_statistics.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii;
using namespace pgtorii::ha;
using namespace std::chrono_literals;

namespace {

using check_outcome = check_counter::outcome;

/// Health check counters with a simulated clock.
struct timed_checks {
    void attempt(check_outcome how, clock::duration took)
    {
        const auto begun = clock::time_point(now);
        now += took;
        health_counter.on_attempt(how, begun, clock::time_point(now), wall());
    }
    check_statistics::wall_time wall() const { return check_statistics::wall_time(now); }

    clock::duration now = 1h;
    check_counter health_counter;
};

}  // namespace

TEST_CASE("Before the first health check all statistics are zero")
{
    const check_counter health_counter;
    CHECK(health_counter.statistics() == check_statistics{});
    CHECK(health_counter.statistics().average_duration() == 0);
    CHECK(health_counter.statistics().average_retry_count() == 0);
}

TEST_CASE("A health check is an attempt with its retries")
{
    timed_checks checks;
    checks.attempt(check_outcome::success, 4ms);
    checks.attempt(check_outcome::retry, 10ms);
    checks.now += 1s;  // health_check_retry_delay
    checks.attempt(check_outcome::retry, 10ms);
    checks.now += 1s;
    checks.attempt(check_outcome::failure, 10ms);
    const auto failed = checks.wall();
    checks.now += 10s;
    checks.attempt(check_outcome::retry, 1ms);
    checks.attempt(check_outcome::success, 1ms);

    const auto& statistics = checks.health_counter.statistics();
    CHECK(statistics.total_count == 3);
    CHECK(statistics.success_count == 2);
    CHECK(statistics.fail_count == 1);
    CHECK(statistics.retry_count == 3);
    CHECK(statistics.retry_count_max == 2);
    CHECK(statistics.average_retry_count() == 1);
    CHECK(statistics.duration_max == 2030ms);
    CHECK(statistics.duration_min == 2ms);
    CHECK(statistics.average_duration() == Approx(2036.0 / 3));
    CHECK(statistics.last == checks.wall());
    CHECK(statistics.last_success == checks.wall());
    CHECK(statistics.last_failure == failed);
    CHECK_FALSE(statistics.last_skip);
}

TEST_CASE("A skipped health check is counted, except in the averages")
{
    timed_checks checks;
    checks.health_counter.on_skip(checks.wall());
    CHECK(checks.health_counter.statistics().average_duration() == 0);
    checks.attempt(check_outcome::retry, 5ms);
    checks.health_counter.on_skip(checks.wall());  // the server was detached meanwhile
    checks.now += 1h;
    checks.attempt(check_outcome::success, 5ms);
    const auto& statistics = checks.health_counter.statistics();
    CHECK(statistics.total_count == 3);
    CHECK(statistics.skip_count == 2);
    CHECK(statistics.duration_min == 5ms);
    CHECK(statistics.duration_max == 5ms);
    CHECK(statistics.retry_count_max == 0);
    CHECK(statistics.average_duration() == 5);
}

TEST_CASE("The shared health check statistics hold the last value for each node")
{
    shared_check_statistics statistics_by_node;
    CHECK(statistics_by_node.all().empty());
    check_statistics statistics;
    statistics.total_count = 7;
    statistics_by_node.put(2, statistics);
    statistics_by_node.put(0, {});
    const auto all = statistics_by_node.all();
    REQUIRE(all.size() == 3);
    CHECK(all[2] == statistics);
    CHECK(all[1] == check_statistics{});
}
