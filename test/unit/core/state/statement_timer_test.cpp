#include "core/state/statement_timer.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii;
using namespace pgtorii::core;
using namespace std::chrono_literals;

namespace {

struct timer_fixture {
    query_table table{64 * 1024};
    statement_timer timer;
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
        if (timer.is_batch_over(start + at)) timer.record();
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
    timer.record();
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
    timer.record();
    CHECK((counts(1).calls() == 1 && counts(1).errors() == 0));
    CHECK((counts(2).calls() == 0 && counts(2).errors() == 1));
    CHECK((counts(3).is_empty() && timer.is_empty()));
}

TEST_CASE_METHOD(timer_fixture, "An error of the implicit commit counts for the last statement")
{
    send(1);
    complete(1, 2ms);
    timer.fail(start + 3ms);
    timer.record();
    CHECK((counts(1).calls() == 0 && counts(1).errors() == 1 && counts(1).total_time == 3ms));
}

TEST_CASE_METHOD(timer_fixture, "The first attempt of a repeated statement counts as waiting")
{
    send(1);
    timer.retry(start + 7ms);
    send(1, 7ms);
    complete(1, 9ms);
    timer.record();
    CHECK((counts(1).calls() == 1 && counts(1).total_time == 2ms && counts(1).wait_time == 7ms));
}

TEST_CASE_METHOD(timer_fixture, "A pipeline that is never fully answered loses no statement")
{
    send(1);
    for (int i = 1; i <= 10'000; ++i) {
        send(1, i * 1ms);
        complete(1, i * 1ms);
    }
    timer.record();
    CHECK((counts(1).calls() == 10'000 && counts(1).total_time == 10s));
    CHECK(timer.has_unanswered());
}

TEST_CASE_METHOD(timer_fixture, "Only the first Execute after a Bind is a call")
{
    CHECK_FALSE(timer.continues_portal(7, true));
    CHECK(timer.continues_portal(7, false));
    CHECK_FALSE(timer.continues_portal(9, false));
    timer.forget_portal(7);
    CHECK_FALSE(timer.continues_portal(7, true));
}
