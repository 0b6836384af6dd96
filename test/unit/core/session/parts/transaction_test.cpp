#include "core/session/parts/transaction.hpp"

#include <catch2/catch.hpp>

using pgtorii::core::transaction;

TEST_CASE("A lost transaction has the status that its client last saw")
{
    pgtorii::routing::session_tracker tracker;
    transaction lost{tracker};
    tracker.ready('T');
    lost.set_node(2);
    REQUIRE(lost.status() == 'T');
    REQUIRE(lost.node() == 2);

    SECTION("the client has received an error")
    {
        lost.lose({});
        tracker.lost_transaction();
        CHECK(lost.is_lost());
        CHECK(lost.status() == 'E');
        CHECK_FALSE(lost.has_unreported_loss());
    }
    SECTION("the loss has not been reported yet")
    {
        lost.lose(2);
        tracker.lost_transaction();
        CHECK(lost.status() == 'T');
        CHECK(lost.take_unreported_loss() == 2);
        CHECK(lost.status() == 'E');
        CHECK_FALSE(lost.take_unreported_loss());
    }
    SECTION("the loss of a failed transaction needs no report")
    {
        tracker.ready('E');
        lost.lose(2);
        tracker.lost_transaction();
        CHECK(lost.status() == 'E');
        CHECK_FALSE(lost.has_unreported_loss());
    }
    CHECK(lost.node() == -1);
    lost.end_lost();
    CHECK(lost.status() == 'I');
}

TEST_CASE("A lost transaction stays lost unless it is replaced on another server")
{
    pgtorii::routing::session_tracker tracker;
    transaction lost{tracker};
    tracker.ready('T');
    lost.set_node(0);
    lost.note_snapshot();
    lost.lose(0);
    tracker.lost_transaction();
    CHECK_FALSE(lost.has_snapshot());

    const auto unreported = lost.begin_replacement();
    CHECK(unreported == 0);
    CHECK(lost.status() == 'I');
    SECTION("the replacement succeeds")
    {
        tracker.ready('E');
        lost.end_replacement(1, unreported);
        CHECK_FALSE(lost.is_lost());
        CHECK(lost.node() == 1);
        CHECK(lost.take_unreported_loss() == 0);
    }
    SECTION("the replacement fails, and the loss has been reported")
    {
        lost.end_replacement({}, {});
        CHECK(lost.is_lost());
        CHECK(lost.status() == 'E');
        CHECK_FALSE(lost.has_unreported_loss());
    }
}

TEST_CASE("The loss of a transaction is reported until the client ends the transaction")
{
    pgtorii::routing::session_tracker tracker;
    transaction lost{tracker};
    tracker.ready('T');
    lost.set_node(3);
    CHECK_FALSE(lost.report_loss());
    const bool had_failed = GENERATE(false, true);
    if (had_failed) tracker.ready('E');
    lost.lose(3);
    tracker.lost_transaction();
    lost.end_replacement(1, lost.begin_replacement());
    CHECK(lost.report_loss() == 3);
    CHECK(lost.report_loss() == 3);
    CHECK_FALSE(lost.has_unreported_loss());
    CHECK_FALSE(lost.take_end());
    CHECK_FALSE(lost.report_loss());
}

TEST_CASE("A request and a transaction stay on the node where they began")
{
    pgtorii::routing::session_tracker tracker;
    transaction current{tracker};
    CHECK(current.main_node(0) == 0);
    current.enter_request(0);
    CHECK(current.main_node(1) == 0);
    tracker.ready('T');
    current.set_node(0);
    current.exit_request();
    CHECK(current.main_node(1) == 0);
    SECTION("the transaction ends")
    {
        tracker.ready('I');
        CHECK(current.main_node(1) == 1);
        CHECK(current.request_node() == 0);
    }
    SECTION("the transaction is lost with its server")
    {
        current.lose(0);
        tracker.lost_transaction();
        CHECK(current.main_node(1) == -1);
    }
}

TEST_CASE("A request that has reached no server may move to another node")
{
    pgtorii::routing::session_tracker tracker;
    transaction current{tracker};
    current.enter_request(0);
    current.move_request(-1);
    CHECK(current.main_node(1) == 1);
    current.move_request(1);
    CHECK(current.main_node(2) == 1);
}
