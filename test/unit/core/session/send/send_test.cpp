#include "core/session/send/send.hpp"

#include "test/unit/core/session/stage_fixture.hpp"

#include <catch2/catch.hpp>

namespace pgtorii::core::stage_test {

TEST_CASE_METHOD(stage_fixture, "A Query is sent to its node alone, and leaves the client's input")
{
    SECTION("a read")
    {
        send(query(a_read));
        CHECK(standby.received() == "Q(SELECT 1)");
        CHECK(primary.received().empty());
        CHECK(session.work().retry_buffer.can_retry());
    }
    SECTION("a write")
    {
        send(query(a_write));
        CHECK(primary.received() == "Q(DELETE FROM t)");
        CHECK(standby.received().empty());
        CHECK_FALSE(session.work().retry_buffer.can_retry());
    }
    CHECK_FALSE(session.work().progress.is_open_ended());
    CHECK(session.client.unread().empty());
}

TEST_CASE_METHOD(stage_fixture, "A pipelined request is not sent with the one before it")
{
    send(parse_bind_execute(a_write).sync().query(a_read));
    CHECK(primary.received() == "P B E S");
    CHECK(session.client.unread().size() == query(a_read).size());
}

TEST_CASE_METHOD(
    stage_fixture,
    "A request without its Sync goes on in segments on a standby, and streams to the primary")
{
    const bool is_read = GENERATE(true, false);
    send(parse_bind_execute(is_read ? a_read : a_write).flush());
    CHECK((is_read ? standby : primary).received() == "P B E H");
    CHECK(session.work().progress.is_segmented() == is_read);
    CHECK(session.work().progress.is_streaming() == !is_read);
}

TEST_CASE_METHOD(
    stage_fixture,
    "A write that is sent to a lost connection is left to the relay, which finds the loss")
{
    auto& server = check_out(query(a_write));
    primary.hang_up();
    send_request(session, server, request);
    relay_from(server);
    CHECK(relayed.now == relay_state::status::connection_lost);
    CHECK(client.received().empty());
}

}  // namespace pgtorii::core::stage_test
