#include "core/session/replies/loss.hpp"

#include <catch2/catch.hpp>

using pgtorii::core::loss;
using pgtorii::core::loss_of;
using pgtorii::core::loss_situation;

TEST_CASE("What a lost server means for a client")
{
    const loss_situation at_main{.is_main = true};
    CHECK(loss_of(at_main) == loss::failed);
    auto now = at_main;
    SECTION("a transaction that nobody has asked to commit is rolled back for certain")
    {
        now.in_transaction = true;
        CHECK(loss_of(now) == loss::rolled_back);
    }
    SECTION("of a commit, and of a write by itself, nobody knows")
    {
        now.may_be_committed = true;
        CHECK(loss_of(now) == loss::unknown);
        now.in_transaction = true;
        CHECK(loss_of(now) == loss::unknown);
    }
    SECTION("what can't be made again elsewhere ends with its session")
    {
        now.is_bound = now.may_be_committed = true;
        CHECK(loss_of(now) == loss::session_ends);
    }
    SECTION("an administrator has ended the session's connection")
    {
        now.is_by_hand = now.in_transaction = true;
        CHECK(loss_of(now) == loss::session_ends);
    }
    SECTION("a reader costs its statement, or its transaction")
    {
        CHECK(loss_of({.is_bound = true}) == loss::failed);
        CHECK(loss_of({.in_transaction = true}) == loss::rolled_back);
    }
}

TEST_CASE("A client is told what is certain of a loss, and no more")
{
    using pgtorii::core::error_of_loss;
    const loss_situation open{.is_main = true, .in_transaction = true};
    CHECK(error_of_loss(open, 1).sqlstate == "40001");
    CHECK_FALSE(error_of_loss(open, 1).hint.empty());
    auto committing = open;
    committing.may_be_committed = true;
    CHECK(error_of_loss(committing, 1).sqlstate == "08007");
    CHECK(error_of_loss(committing, 1).hint.empty());  // a retry could commit twice
    CHECK(error_of_loss({.is_main = true}, 1).sqlstate == "08006");
    // A read on a standby has changed nothing.
    CHECK(error_of_loss({.may_be_committed = true}, 1).sqlstate == "08006");
}
