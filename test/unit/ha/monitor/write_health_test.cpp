#include "ha/monitor/write_health.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii;
using namespace pgtorii::ha;

TEST_CASE("WAL writes hang only if WAL that must be flushed stays unflushed")
{
    // Returns the second at which the failure is reported, or -1.
    const auto reported_at = [](std::uint64_t pending, bool waits, std::uint64_t speed) {
        write_health health;
        server_facts facts;
        facts.flushed_lsn = 1000;
        facts.waits_for_wal_write = waits;
        for (int second = 0; second < 100; ++second) {
            facts.flushed_lsn += speed;
            facts.inserted_lsn = facts.flushed_lsn + pending;
            const clock::time_point now{std::chrono::seconds{second}};
            health.on_facts(facts, now, now);
            if (!health.failure().empty()) return second;
        }
        return -1;
    };
    CHECK(reported_at(100, true, 0) == 5);
    CHECK(reported_at(20'000, false, 0) == 30);
    CHECK(reported_at(20'000, true, 8) == -1);
    CHECK(reported_at(100, false, 0) == -1);
    CHECK(reported_at(0, true, 0) == -1);
}

TEST_CASE("A test write stays failed while the server has no free connection")
{
    write_health health;
    observation seen;
    seen.has_write_failed = true;
    health.on_test(seen);
    seen = {};
    seen.verdict = verdict::refused;
    seen.sqlstate = GENERATE("53300", "28P01");
    health.on_test(seen);
    CHECK(health.has_test_failed() == (seen.sqlstate == "53300"));
}
