#include "core/session/parts/transaction.hpp"

#include <catch2/catch.hpp>

using pgtorii::core::transaction;

TEST_CASE("A lost transaction looks as its client believes it to be")
{
    pgtorii::routing::session_tracker tracker;
    transaction lost{tracker};
    tracker.ready('T');
    lost.set_node(2);
    REQUIRE(lost.status() == 'T');
    REQUIRE(lost.node() == 2);

    SECTION("The client has an error for it")
    {
        lost.lose({});
        tracker.lost_transaction();
        CHECK(lost.is_lost());
        CHECK(lost.status() == 'E');
        CHECK_FALSE(lost.has_unreported_loss());
    }
    SECTION("The client has still to hear of it")
    {
        lost.lose(2);
        tracker.lost_transaction();
        CHECK(lost.status() == 'T');
        CHECK(lost.take_unreported_loss() == 2);
        CHECK(lost.status() == 'E');
        CHECK_FALSE(lost.take_unreported_loss());
    }
    SECTION("One that had failed tells of nothing new")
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

TEST_CASE("A lost transaction is made again on another server, or not")
{
    pgtorii::routing::session_tracker tracker;
    transaction lost{tracker};
    tracker.ready('T');
    lost.set_node(0);
    lost.note_write();
    lost.note_snapshot();
    lost.lose(0);
    tracker.lost_transaction();
    CHECK_FALSE(lost.has_snapshot());
    CHECK_FALSE(lost.may_have_written());

    const auto unreported = lost.begin_replacement();
    CHECK(unreported == 0);
    CHECK(lost.status() == 'I');
    SECTION("It is")
    {
        tracker.ready('E');
        lost.end_replacement(1, unreported);
        CHECK_FALSE(lost.is_lost());
        CHECK(lost.node() == 1);
        CHECK(lost.take_unreported_loss() == 0);
    }
    SECTION("It couldn't be, and the client has been told")
    {
        lost.end_replacement({}, {});
        CHECK(lost.is_lost());
        CHECK(lost.status() == 'E');
        CHECK_FALSE(lost.has_unreported_loss());
    }
}

TEST_CASE("What went with a lost transaction is missed until the client ends it")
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

TEST_CASE("A unit and a transaction keep the node that they began at")
{
    pgtorii::routing::session_tracker tracker;
    transaction at_hand{tracker};
    CHECK(at_hand.main_node(0) == 0);
    at_hand.begin_unit(0);
    CHECK(at_hand.main_node(1) == 0);
    tracker.ready('T');
    at_hand.set_node(0);
    at_hand.end_unit();
    CHECK(at_hand.main_node(1) == 0);
    SECTION("until it ends")
    {
        tracker.ready('I');
        CHECK(at_hand.main_node(1) == 1);
        CHECK(at_hand.unit_node() == 0);
    }
    SECTION("or has gone with its server")
    {
        at_hand.lose(0);
        tracker.lost_transaction();
        CHECK(at_hand.main_node(1) == -1);
    }
}

TEST_CASE("A unit of which nothing is anywhere may go to another node")
{
    pgtorii::routing::session_tracker tracker;
    transaction at_hand{tracker};
    at_hand.begin_unit(0);
    at_hand.move_unit(-1);
    CHECK(at_hand.main_node(1) == 1);
    at_hand.move_unit(1);
    CHECK(at_hand.main_node(2) == 1);
}
