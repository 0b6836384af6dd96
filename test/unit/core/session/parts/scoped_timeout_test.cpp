#include "core/session/parts/client.hpp"

#include "test/unit/core/session/stage_fixture.hpp"

#include <catch2/catch.hpp>

#include <chrono>

namespace pgtorii::core::stage_test {

TEST_CASE_METHOD(stage_fixture, "A timeout is reported from its expiry to the end of its scope")
{
    {
        const scoped_timeout timeout{session.client, std::chrono::seconds{2}};
        advance_time(std::chrono::seconds{1});
        CHECK_FALSE(session.client.is_timed_out());
        advance_time(std::chrono::seconds{2});
        CHECK(session.client.is_timed_out());
    }
    CHECK_FALSE(session.client.is_timed_out());
}

TEST_CASE_METHOD(stage_fixture,
                 "A timeout of zero sets no limit, and leaves an outer timeout running")
{
    scoped_timeout outer{session.client, clock::duration::zero()};
    CHECK_FALSE(session.client.has_timeout());
    outer.start(std::chrono::seconds{1});
    {
        const scoped_timeout inner{session.client, clock::duration::zero()};
    }
    CHECK(session.client.has_timeout());
}

TEST_CASE_METHOD(stage_fixture,
                 "A limited wait succeeds only by its own event, and leaves no timer behind")
{
    auto wait = start(session.client.wait_for_event(event_catalog, std::chrono::seconds{1}));
    send_from(client, query(a_read));
    REQUIRE_FALSE(wait.is_done());
    bool has_come = false;
    SECTION("the event comes")
    {
        session.client.events.raise(event_catalog);
        react();
        has_come = true;
    }
    SECTION("the time passes")
    {
        advance_time(std::chrono::seconds{1});
    }
    SECTION("the client leaves")
    {
        disconnect(client);
    }
    CHECK(result_of(wait) == has_come);
    CHECK_FALSE(session.client.has_timeout());
    CHECK_FALSE(session.client.is_timed_out());
}

TEST_CASE_METHOD(stage_fixture, "A wait ends at the interruptions that it names, and at no others")
{
    struct cause {
        std::uint32_t event;  // zero: the client disconnects
        interruption counts_from;
        wait_result result;
    };
    const auto happens = GENERATE(cause{event_end, interruption::termination, wait_result::ended},
                                  cause{0, interruption::disconnection, wait_result::ended},
                                  cause{event_cancel, interruption::cancel, wait_result::canceled});
    const auto ends_at = GENERATE(interruption::none, interruption::termination,
                                  interruption::disconnection, interruption::cancel);
    bool is_met = false;
    auto wait = start(session.client.wait_until([&] { return is_met; }, {.ends_at = ends_at}));
    if (happens.event == 0) client.hang_up();
    session.client.events.raise(happens.event);
    react();
    const bool is_interrupted = ends_at >= happens.counts_from;
    REQUIRE(wait.is_done() == is_interrupted);
    is_met = true;
    session.client.events.raise(event_catalog);
    react();
    CHECK(result_of(wait) == (is_interrupted ? happens.result : wait_result::done));
}

TEST_CASE("A scoped timeout ends a wait, and an idle limit does not")
{
    stage_fixture fixture{"client_idle_limit = 1"};
    auto& client = fixture.session.client;
    fixture.session.idle_time.begin(false);
    auto wait = fixture.start(client.wait_until([] { return false; }));
    fixture.advance_time(std::chrono::seconds{1});
    REQUIRE(client.is_timed_out());
    REQUIRE_FALSE(wait.is_done());
    const scoped_timeout timeout{client, std::chrono::seconds{1}};
    fixture.advance_time(std::chrono::seconds{1});
    CHECK(stage_fixture::result_of(wait) == wait_result::timed_out);
}

}  // namespace pgtorii::core::stage_test
