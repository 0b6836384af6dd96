#include "core/session/request/repair.hpp"

#include <catch2/catch.hpp>

#include <span>
#include <string>
#include <string_view>

using pgtorii::core::repair;

namespace {

std::span<const std::byte> bytes(std::string_view text)
{
    return std::as_bytes(std::span{text});
}

/// Collects the replies that a client receives, directly or after they were held.
struct listener {
    std::string heard;
    void pass(repair& of, std::string_view reply)
    {
        if (!of.takes(bytes(reply))) heard += reply;
    }
    void release(repair& of)
    {
        of.release([this](std::span<const std::byte> held) {
            heard.append(reinterpret_cast<const char*>(held.data()), held.size());
        });
    }
};

}  // namespace

TEST_CASE("A unit that may be run again has told its client nothing")
{
    repair at_hand;
    listener client;
    at_hand.offer(bytes("SELECT"), false);
    client.pass(at_hand, "notice,");
    CHECK(client.heard.empty());
    SECTION("its server serves it: all goes out, in order and once")
    {
        client.release(at_hand);
        client.pass(at_hand, "row");
        CHECK(client.heard == "notice,row");
        CHECK_FALSE(at_hand.may_run_again());
        CHECK_FALSE(at_hand.is_due_by("25006"));
    }
    SECTION("a standby refuses it: what it said is forgotten")
    {
        REQUIRE(at_hand.is_due_by("25006"));
        client.pass(at_hand, "ready");
        const auto again = at_hand.begin_again();
        CHECK(std::string_view{reinterpret_cast<const char*>(again.data()), again.size()} ==
              "SELECT");
        client.pass(at_hand, "row");
        CHECK(client.heard == "row");
        CHECK(at_hand.has_shown_write());
    }
    SECTION("recovery was in the way: that is no write")
    {
        REQUIRE(at_hand.is_due_by("40001"));
        (void)at_hand.begin_again();
        CHECK_FALSE(at_hand.has_shown_write());
    }
    SECTION("an error of its own is its client's")
    {
        CHECK_FALSE(at_hand.is_due_by("42P01"));
        CHECK(at_hand.may_run_again());
    }
    at_hand.forget();
    CHECK_FALSE(at_hand.may_run_again());
    CHECK(at_hand.messages().empty());
}

TEST_CASE("The primary's errors are final, its loss is not")
{
    repair at_hand;
    at_hand.offer(bytes("SELECT"), true);
    CHECK_FALSE(at_hand.is_due_by("25006"));
    SECTION("the unit has turned out to do more than read")
    {
        at_hand.forbid_repetition();
        CHECK_FALSE(at_hand.may_run_again());
    }
    SECTION("it only reads")
    {
        at_hand.be_due();
        CHECK(at_hand.is_due());
        (void)at_hand.begin_again();
        CHECK(at_hand.runs_again());
        CHECK_FALSE(at_hand.may_run_again());
    }
}

TEST_CASE("On a standby a unit stays repairable whatever is known of it")
{
    repair at_hand;
    at_hand.offer(bytes("SELECT"), false);
    at_hand.forbid_repetition();
    CHECK(at_hand.may_run_again());
}
