#include "core/session/route/route.hpp"

#include "test/unit/core/session/stage_fixture.hpp"

#include <catch2/catch.hpp>

namespace pgtorii::core::stage_test {

TEST_CASE_METHOD(stage_fixture,
                 "A plain read is routed to the standby, and anything else to the primary")
{
    const auto [sql, node] = GENERATE(table<std::string_view, int>({
        {a_read, standby_node},
        {a_write, primary_node},
        {"SELECT 1 FROM t FOR UPDATE", primary_node},
        {"SELECT nextval('s')", primary_node},
        {"BEGIN", primary_node},
    }));
    const bool is_extended = GENERATE(false, true);
    CAPTURE(sql, is_extended);
    CHECK(route(is_extended ? parse_bind_execute(sql).sync() : query(sql)).node == node);
}

TEST_CASE_METHOD(stage_fixture,
                 "A read in a transaction is routed to the standby until the transaction writes")
{
    begin_transaction();
    SECTION("before a write")
    {
        CHECK(route(query(a_read)).node == standby_node);
    }
    SECTION("after a write")
    {
        serve(a_write, completion_reply("DELETE 1", 'T'));
        CHECK(route(query(a_read)).node == primary_node);
        CHECK(chosen.choice.reason == routing::reason::transaction_written);
    }
}

TEST_CASE_METHOD(stage_fixture, "A read is routed to the primary while the standby is down")
{
    mark_standby_down();
    CHECK(route(query(a_read)).node == primary_node);
}

TEST_CASE_METHOD(stage_fixture,
                 "Without a primary, only a standby with the session's writes may serve a read")
{
    route(query(a_read));
    CHECK(fallback_standby(session) == standby_node);
    auto& board = session.cluster().causal;
    const auto ticket = session.work().request.needed_ticket = board.request();
    CHECK(fallback_standby(session) == -1);
    board.publish(standby_node, {.replayed = ticket, .sampled = ticket, .lsn = 1});
    CHECK(fallback_standby(session) == standby_node);
}

TEST_CASE_METHOD(stage_fixture, "A command of pgtorii is routed to no server")
{
    CHECK(route(query("SHOW POOL_NODES")).choice.target == routing::target::local);
}

}  // namespace pgtorii::core::stage_test
