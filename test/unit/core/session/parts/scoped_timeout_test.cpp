#include "core/session/parts/scoped_timeout.hpp"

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

}  // namespace pgtorii::core::stage_test
