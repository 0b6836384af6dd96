#include "core/session/local/local.hpp"

#include "test/unit/core/session/stage_fixture.hpp"

#include <catch2/catch.hpp>

namespace pgtorii::core::stage_test {

TEST_CASE_METHOD(stage_fixture,
                 "EXPLAIN (ROUTE) is answered without a server, even if all connections are lost")
{
    disconnect(primary);
    disconnect(standby);
    route(query("EXPLAIN (ROUTE) SELECT 1"));
    CHECK(run(answer_command(session, request)) == request_outcome::answered_locally);
    CHECK_THAT(client.received(),
               Catch::StartsWith("T D(") && Catch::Contains("node 1") && Catch::EndsWith("C Z(I)"));
    CHECK(session.client.unread().empty());
}

TEST_CASE_METHOD(stage_fixture,
                 "A Close and a Sync outside a transaction need no server connection")
{
    REQUIRE(route(messages{}.close_statement("s").sync()).choice.target == routing::target::local);
    CHECK(run(answer_command(session, request)) == request_outcome::answered_locally);
    CHECK(client.received() == "3 Z(I)");
    CHECK(session.checkout.connections.empty());
}

TEST_CASE_METHOD(stage_fixture, "A command of pgtorii in a failed transaction gets 25P02")
{
    begin_transaction();
    serve(a_write, error_and_ready("42P01", 'E'));
    route(query("SHOW POOL_NODES"));
    CHECK(run(answer_command(session, request)) == request_outcome::answered_locally);
    CHECK(client.received() == "E(25P02) Z(E)");
    CHECK(primary.received().empty());
}

TEST_CASE_METHOD(stage_fixture, "A canceled SHOW POOL_PROCESSES aborts its transaction")
{
    begin_transaction();
    route(query("SHOW POOL_PROCESSES"));
    session.client.wants_cancel = true;
    auto answer = start(answer_command(session, request));
    REQUIRE_THAT(primary.received(), Catch::StartsWith("Q(ROLLBACK TO"));
    send_from(primary, error_and_ready("3B001", 'E'));
    CHECK(result_of(answer) == request_outcome::refused);
    CHECK(client.received() == "E(57014) Z(E)");
}

}  // namespace pgtorii::core::stage_test
