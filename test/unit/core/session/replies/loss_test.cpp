#include "core/session/replies/loss.hpp"

#include <catch2/catch.hpp>

using pgtorii::core::loss;
using pgtorii::core::loss_of;
using pgtorii::core::loss_situation;

TEST_CASE("The outcome of a lost server connection depends on the state of the session")
{
    const loss_situation at_main{.is_main = true};
    CHECK(loss_of(at_main) == loss::failed);
    auto now = at_main;
    SECTION("a transaction without a COMMIT is certainly rolled back")
    {
        now.in_transaction = true;
        CHECK(loss_of(now) == loss::rolled_back);
    }
    SECTION("the outcome of a COMMIT or an autocommit write is unknown")
    {
        now.may_be_committed = true;
        CHECK(loss_of(now) == loss::unknown);
        now.in_transaction = true;
        CHECK(loss_of(now) == loss::unknown);
    }
    SECTION("a pinned session ends")
    {
        now.has_unmovable_state = now.may_be_committed = true;
        CHECK(loss_of(now) == loss::session_ends);
    }
    SECTION("an administrator has ended the session's connection")
    {
        now.is_terminated_by_admin = now.in_transaction = true;
        CHECK(loss_of(now) == loss::session_ends);
    }
    SECTION("a lost standby fails only the statement or its transaction")
    {
        CHECK(loss_of({.has_unmovable_state = true}) == loss::failed);
        CHECK(loss_of({.in_transaction = true}) == loss::rolled_back);
    }
}

TEST_CASE("No loss of a connection hides lost state, a lost transaction or a possible commit")
{
    for (unsigned bits = 0; bits < 128; ++bits) {
        CAPTURE(bits);
        const auto has = [bits](unsigned bit) { return (bits >> bit & 1U) != 0; };
        const loss_situation now{.is_awaited = has(0),
                                 .is_main = has(1),
                                 .has_unmovable_state = has(2),
                                 .loses_setting = has(0) && has(3),
                                 .is_terminated_by_admin = has(4),
                                 .in_transaction = has(5),
                                 .may_be_committed = has(0) && has(6)};
        const auto outcome = loss_of(now);
        const bool loses_nothing =
            !now.is_main || (!now.has_unmovable_state && !now.in_transaction);
        CHECK((outcome == loss::unnoticed) == (!now.is_awaited && loses_nothing));
        if (now.loses_setting || (now.is_main && now.has_unmovable_state))
            CHECK(outcome == loss::session_ends);
        else if (!now.is_main)
            CHECK(outcome != loss::session_ends);
        if (now.is_main && now.may_be_committed)
            CHECK((outcome == loss::unknown || outcome == loss::session_ends));
    }
}

TEST_CASE("The error for a lost server connection claims only what is certain")
{
    using pgtorii::core::error_of_loss;
    const loss_situation open{.is_main = true, .in_transaction = true};
    CHECK(error_of_loss(open, 1).sqlstate == "40001");
    CHECK_FALSE(error_of_loss(open, 1).hint.empty());
    auto committing = open;
    committing.may_be_committed = true;
    CHECK(error_of_loss(committing, 1).sqlstate == "08007");
    CHECK(error_of_loss(committing, 1).hint.empty());  // a retry could apply it twice
    CHECK(error_of_loss({.is_main = true}, 1).sqlstate == "08006");
    // A statement on a standby has changed nothing.
    CHECK(error_of_loss({.may_be_committed = true}, 1).sqlstate == "08006");
}
