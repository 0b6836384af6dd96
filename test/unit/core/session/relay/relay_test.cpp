#include "core/session/relay/relay.hpp"

#include "test/unit/core/session/stage_fixture.hpp"

#include <catch2/catch.hpp>

namespace pgtorii::core::stage_test {

TEST_CASE_METHOD(stage_fixture, "No request is sent ahead after a commit that may need confirming")
{
    const bool is_synchronous = GENERATE(false, true);
    if (is_synchronous) make_synchronous();
    begin_transaction();
    relay(messages{}.query("COMMIT").query("BEGIN"));
    CHECK(primary.received() == (is_synchronous ? "Q(COMMIT)" : "Q(COMMIT) Q(BEGIN)"));
}

TEST_CASE_METHOD(stage_fixture,
                 "The relay passes a standby's answer to the client, and ends at ReadyForQuery")
{
    relay(query(a_read));
    send_from(standby, row("1").command_complete("SELECT 1"));
    CHECK(relayed.is_running());
    send_from(standby, messages{}.ready_for_query('I'));
    CHECK(relayed.now == relay_state::status::done);
    CHECK(client.received() == "T D(1) C Z(I)");
}

TEST_CASE_METHOD(
    stage_fixture,
    "A read that a standby cannot serve is retried on the primary, and gets one clean answer")
{
    relay(query(a_read));
    SECTION("the standby refuses it with 25006")
    {
        send_from(standby,
                  messages{}.row_description({"column"}).raw(error_and_ready("25006").bytes()));
    }
    SECTION("the standby goes down before any reply")
    {
        disconnect(standby);
        mark_standby_down();
    }
    CHECK(primary.received() == "Q(SELECT 1)");
    send_from(primary, one_row("from the primary"));
    CHECK(run(end_request()) == request_outcome::answered);
    CHECK(client.received() == "T D(from the primary) C Z(I)");
    CHECK(session.client.last_sqlstate().empty());
}

TEST_CASE_METHOD(stage_fixture, "Another error of a standby reaches the client, and is not retried")
{
    relay(query(a_read));
    send_from(standby, error_and_ready("22012"));
    CHECK(run(end_request()) == request_outcome::answered);
    CHECK(client.received() == "E(22012) Z(I)");
    CHECK(session.client.last_sqlstate() == "22012");
    CHECK(primary.received().empty());
}

TEST_CASE_METHOD(stage_fixture, "A read gets 08006 if its standby is lost after rows were returned")
{
    relay(query(a_read));
    auto rows = row("1");
    const std::string value(1'000, 'x');
    for (int i = 0; i < 70; ++i) rows.data_row(std::span{&value, 1});  // overflows the retry buffer
    send_from(standby, rows);
    REQUIRE_THAT(client.received(), Catch::StartsWith("T D(1)"));
    disconnect(standby);
    CHECK(relayed.now == relay_state::status::connection_lost);
    CHECK(run(end_request()) == request_outcome::connection_lost);
    CHECK(client.received() == "E(08006) Z(I)");
    CHECK(primary.received().empty());
}

TEST_CASE_METHOD(
    stage_fixture,
    "The segments of a request go to different nodes, and the client gets one ReadyForQuery")
{
    const std::string value = "1";
    const auto bound = messages{}.parse_complete().bind_complete();
    relay(parse_bind_execute(a_read).flush());
    CHECK(standby.received() == "P B E H");
    send_from(standby, messages{bound}.data_row(std::span{&value, 1}).command_complete("SELECT 1"));
    CHECK(client.received() == "1 2 D(1) C");

    send_from(client, parse_bind_execute(a_write).sync());
    CHECK(primary.received() == "P B E S");
    send_from(primary, messages{bound}.command_complete("DELETE 1").ready_for_query('I'));
    CHECK(standby.received() == "S");
    send_from(standby, messages{}.ready_for_query('I'));
    CHECK(run(end_request()) == request_outcome::answered);
    CHECK(client.received() == "1 2 C Z(I)");
}

}  // namespace pgtorii::core::stage_test
