#include "core/statistics/statement_timer.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii;
using namespace pgtorii::core;
using namespace std::chrono_literals;

namespace {

struct timer_fixture {
    query_table table{64 * 1024};
    statement_timer timer;
    server_time_counters totals;
    const clock::time_point start = clock::time_point{} + 1h;

    query_table::handle entry(std::uint64_t id)
    {
        auto known = table.find({id, 1});
        return known ? std::move(known) : table.insert({id, 1}, {}, start);
    }
    const query_counts& counts(std::uint64_t id) { return entry(id)->row.counts; }
    void send(std::uint64_t id, clock::duration at = {},
              routing::statement_kind kind = routing::statement_kind::select)
    {
        timer.add({.entry = entry(id), .kind = kind, .counts_as = execution_kind::standby},
                  start + at);
    }
    void complete(std::uint64_t rows, clock::duration at)
    {
        if (timer.is_batch_over(start + at)) timer.record(totals);
        timer.complete(rows, start + at);
    }
};

}  // namespace

TEST_CASE_METHOD(timer_fixture, "Statements that are answered together share the time and the wait")
{
    timer.wait_time = 4ms;
    send(1, {}, routing::statement_kind::begin);
    for (const auto id : {2U, 3U, 4U}) send(id);
    complete(0, 1ms);
    complete(5, 10ms);
    complete(6, 10ms);
    complete(7, 50ms);
    timer.record(totals);
    CHECK(timer.is_empty());
    CHECK((counts(1).calls() == 1 && counts(1).total_time == 0ms));
    CHECK((counts(2).total_time == 5ms && counts(2).wait_time == 2ms && counts(2).rows == 5));
    CHECK((counts(3).total_time == 5ms && counts(3).rows == 6));
    CHECK((counts(4).total_time == 40ms && counts(4).wait_time == 0ms));
}

TEST_CASE_METHOD(timer_fixture, "An error counts for the next statement, and skips the rest")
{
    for (const auto id : {1U, 2U, 3U}) send(id);
    complete(1, 2ms);
    timer.fail(start + 2ms);
    timer.record(totals);
    CHECK((counts(1).calls() == 1 && counts(1).errors() == 0));
    CHECK((counts(2).calls() == 0 && counts(2).errors() == 1));
    CHECK((counts(3).is_empty() && timer.is_empty()));
}

TEST_CASE_METHOD(timer_fixture, "An error of the implicit commit counts for the last statement")
{
    send(1);
    complete(1, 2ms);
    timer.fail(start + 3ms);
    timer.record(totals);
    CHECK((counts(1).calls() == 0 && counts(1).errors() == 1 && counts(1).total_time == 3ms));
}

TEST_CASE_METHOD(timer_fixture, "The first attempt of a repeated statement counts as waiting")
{
    send(1);
    timer.retry(start + 7ms);
    send(1, 7ms);
    complete(1, 9ms);
    timer.record(totals);
    CHECK((counts(1).calls() == 1 && counts(1).total_time == 2ms && counts(1).wait_time == 7ms));
}

TEST_CASE_METHOD(timer_fixture, "A pipeline that is never fully answered loses no statement")
{
    send(1);
    for (int i = 1; i <= 10'000; ++i) {
        send(1, i * 1ms);
        complete(1, i * 1ms);
    }
    timer.record(totals);
    CHECK((counts(1).calls() == 10'000 && counts(1).total_time == 10s));
    CHECK(timer.next());
}

TEST_CASE_METHOD(timer_fixture, "An endless pipeline of quick statements is recorded as it goes")
{
    send(1, {}, routing::statement_kind::show);
    for (int i = 1; i <= 10'000; ++i) {
        send(1, i * 1ms, routing::statement_kind::show);
        complete(1, i * 1ms);
    }
    CHECK(timer.batch().size() < 100);
    CHECK(counts(1).calls() + timer.batch().size() == 10'000);
}

TEST_CASE_METHOD(timer_fixture, "The fetches from a portal are one execution")
{
    const auto fetch = [&](clock::duration at) {
        timer.add({.entry = entry(1),
                   .kind = routing::statement_kind::select,
                   .counts_as = execution_kind::standby,
                   .part = timer.part_of_execute(7, true),
                   .portal = 7},
                  start + at);
    };
    for (const auto at : {0ms, 100ms, 200ms}) {
        fetch(at);
        complete(20, at + 10ms);
        timer.record(totals);
    }
    CHECK((counts(1).calls() == 1 && counts(1).rows == 60 && counts(1).total_time == 30ms));
    CHECK((counts(1).max_time == 30ms && counts(1).p99_time() == 30ms));
    fetch(300ms);
    timer.fail(start + 310ms);
    timer.record(totals);
    CHECK((counts(1).calls() == 0 && counts(1).errors() == 1 && counts(1).total_time == 40ms));
    timer.forget_portal(7);
    CHECK(timer.part_of_execute(7, false) == statement_timer::part::whole);
}

TEST_CASE_METHOD(timer_fixture, "A sole statement is counted as any other, also when it fails")
{
    timer.add_sole(entry(1), execution_kind::standby, time_account::standby, start);
    timer.complete_sole(3);
    timer.record_sole(start + 2ms, totals);
    timer.add_sole(entry(1), execution_kind::standby, time_account::standby, start);
    timer.leave_shortcut(start + 5ms);
    timer.fail(start + 5ms);
    timer.record(totals);
    CHECK((counts(1).calls() == 1 && counts(1).errors() == 1 && counts(1).rows == 3));
    CHECK((counts(1).total_time == 7ms && !timer.has_sole() && timer.is_empty()));
}

TEST_CASE_METHOD(timer_fixture, "Server time includes statements that fail or have no entry")
{
    using routing::reason;
    const auto add = [this](time_account account, statement_timer::part part, clock::duration at) {
        timer.add({.entry = nullptr,
                   .kind = routing::statement_kind::select,
                   .account = account,
                   .part = part},
                  start + at);
    };
    add(time_account::standby, statement_timer::part::whole, 0ms);
    timer.fail(start + 2ms);
    timer.record(totals);
    // A later fetch counts for the reason of the first.
    add(read_on_primary(reason::system_catalog), timer.part_of_execute(0, true), 2ms);
    timer.complete(1, start + 3ms);
    timer.record(totals);
    add(read_on_primary(reason::portal_place), timer.part_of_execute(0, true), 3ms);
    timer.complete(1, start + 5ms);
    timer.record(totals);
    totals.add(read_on_primary(reason::cursor), 5ms);
    totals.add(time_account::no_server, 7ms);

    server_time time;
    CHECK_FALSE(time.share_of({}));
    totals.add_to(time);
    CHECK(time.share_of(time.of(time_account::standby)) == 0.2);
    const auto reads = time.reads_on_primary();
    REQUIRE(reads.size() == 2);
    CHECK(reads[0].why == reason::cursor);
    CHECK(reads[1].why == reason::system_catalog);
    CHECK(reads[1].time == 3ms);
}
