#include "core/session/request/client_request.hpp"

#include <catch2/catch.hpp>

using pgtorii::core::request_progress;

TEST_CASE("A Query is complete unless its text or its COPY data is still arriving")
{
    request_progress progress;
    SECTION("a long text")
    {
        progress.sent_query(true);
    }
    SECTION("COPY")
    {
        progress.sent_query(false);
        CHECK_FALSE(progress.is_open_ended());
        progress.begin_copy_in();
    }
    CHECK(progress.is_streaming());
    progress.end_query();
    CHECK_FALSE(progress.is_open_ended());
}

TEST_CASE("An extended request is open until a Sync that the server does not ignore")
{
    request_progress progress;
    progress.await_sync();
    CHECK(progress.is_streaming());
    progress.continue_in_segments(true);
    progress.await_sync();
    CHECK(progress.is_segmented());
    progress.begin_copy_in();
    progress.sent_end(true);
    CHECK(progress.is_streaming());
    progress.sent_end(false);
    CHECK_FALSE(progress.stop_sending());
}

TEST_CASE("An error reopens a request whose Query the server skips")
{
    request_progress progress;
    progress.sent_query(false);
    progress.await_sync();
    CHECK_FALSE(progress.is_query());
    CHECK(progress.stop_sending());
    CHECK_FALSE(progress.is_open_ended());
}

TEST_CASE("A request needs another Flush only after more has been sent")
{
    request_progress progress;
    progress.send_to(1);
    CHECK(progress.take_flush());
    CHECK_FALSE(progress.take_flush());
    SECTION("a segment")
    {
        progress.send_to(0);
    }
    SECTION("a change of the session")
    {
        progress.sent_state_change();
    }
    CHECK(progress.take_flush());
}
