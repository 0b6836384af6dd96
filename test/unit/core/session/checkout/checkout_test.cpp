#include "core/session/checkout/check_out.hpp"

#include "core/session/client_session.hpp"
#include "core/session/failure/refusal.hpp"
#include "test/unit/core/session/stage_fixture.hpp"

#include <catch2/catch.hpp>

namespace pgtorii::core::stage_test {

TEST_CASE_METHOD(stage_fixture,
                 "The first request takes a pool slot, and the next finds its connection at once")
{
    route(query(a_read));
    CHECK_FALSE(check_out_at_once(session, request, chosen));
    auto* const server = run(core::check_out(session, request, chosen));
    REQUIRE(server);
    CHECK(server->node() == standby_node);
    CHECK(session.checkout.has_primary_slot());
    CHECK(check_out_at_once(session, request, chosen) == server);
}

TEST_CASE_METHOD(stage_fixture, "A request that was canceled in the queue gets no connection")
{
    const auto& server = check_out(query(a_read));
    CHECK(check_out_after_queue(session, request, chosen) == &server);
    session.client.wants_cancel = true;
    CHECK_FALSE(check_out_after_queue(session, request, chosen));
}

TEST_CASE_METHOD(stage_fixture, "A standby gets the session's settings before it serves a read")
{
    serve("SET work_mem = '8MB'", completion_reply("SET"));
    route(query(a_read));
    auto checkout = start(core::check_out(session, request, chosen));
    CHECK_THAT(standby.received(), Catch::Contains("work_mem") && Catch::Contains("8MB") &&
                                       Catch::EndsWith("Q(SHOW default_transaction_isolation)"));
    int node = primary_node;
    SECTION("it accepts them")
    {
        send_from(standby, completion_reply("SET"));
        send_from(standby, one_row("read committed"));
        node = standby_node;
    }
    SECTION("the primary serves if it refuses them")
    {
        send_from(standby, error_and_ready("22023"));
        send_from(standby, one_row("read committed"));
        // pgtorii resets the connection and sends the settings again, which fails too.
        for (const auto* const tag : {"DISCARD PLANS", "RESET", "RESET", "RESET"})
            send_from(standby, completion_reply(tag));
        CHECK_THAT(standby.received(), Catch::Contains("8MB"));
        send_from(standby, error_and_ready("22023"));
    }
    SECTION("the primary serves if it is lost")
    {
        disconnect(standby);
    }
    CHECK(result_of(checkout) == session.checkout.connection_to(node));
    CHECK(chosen.node == node);
    CHECK(client.received().empty());
}

TEST_CASE_METHOD(stage_fixture,
                 "A standby joins a transaction with a BEGIN that the client does not see")
{
    begin_transaction();
    route(query(a_read));
    auto checkout = start(core::check_out(session, request, chosen));
    CHECK_THAT(standby.received(), Catch::StartsWith("Q(BEGIN"));
    send_from(standby, completion_reply("BEGIN", 'T'));
    const auto* const server = result_of(checkout);
    REQUIRE(server);
    CHECK(server->node() == standby_node);
    CHECK(server->residue.has(residue::read_transaction));
    CHECK(client.received().empty());
}

TEST_CASE_METHOD(
    stage_fixture,
    "A write is refused with 57P03 if the primary cannot be reached, and the session goes on")
{
    disconnect(primary);
    route(query(a_write));
    CHECK_FALSE(run(core::check_out(session, request, chosen)));
    CHECK(refuse_request(session, request) == request_outcome::refused);
    CHECK(client.received() == "E(57P03) Z(I)");
    CHECK(standby.received().empty());
    CHECK(check_out(query(a_read)).node() == standby_node);
}

TEST_CASE_METHOD(stage_fixture,
                 "The COMMIT of a transaction that was lost with its server gets 40001")
{
    begin_transaction();
    serve(a_write, completion_reply("DELETE 1", 'T'));
    REQUIRE(session.writes.may_exist());
    disconnect(primary);
    REQUIRE(handle_idle_events(session));
    CHECK_FALSE(session.writes.may_exist());
    read(query("COMMIT"));
    REQUIRE(must_hold(session.transaction, session.checkout));
    CHECK(run(hold_request(session, request)) == request_outcome::refused);
    CHECK(client.received() == "E(40001) Z(I)");
}

TEST_CASE_METHOD(
    stage_fixture,
    "Session pooling takes a connection of a stopping primary only if another session holds it up")
{
    // Without a shutdown, the node is being detached.
    const bool is_stopping = GENERATE(false, true);
    if (is_stopping) session.cluster().links.set_shutdown({.node = primary_node});
    auto stopping = *session.cluster().view;
    stopping.nodes[primary_node].is_closed = true;
    session.cluster().publish(std::make_shared<const ha::cluster_view>(stopping), primary_node);
    CHECK(run(session.checkout.obtain(primary_node, false, false)).error.sqlstate == "57P03");
    REQUIRE_FALSE(session.checkout.connection_to(primary_node));
    session.cluster().links.set_shutdown({.node = primary_node, .is_held_up = true});
    CHECK(run(session.checkout.obtain(primary_node, false, false)).what == opening::outcome::ready);
}

}  // namespace pgtorii::core::stage_test
