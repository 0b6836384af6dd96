#include "core/session/request/held_replies.hpp"

#include <catch2/catch.hpp>

#include <span>
#include <string>
#include <string_view>

using pgtorii::core::held_replies;
using pgtorii::core::retry_buffer;

namespace {

std::span<const std::byte> bytes(std::string_view text)
{
    return std::as_bytes(std::span{text});
}

/// Collects the replies that reach the client, directly or after being held back.
struct reply_collector {
    held_replies held;
    std::string received;
    void pass(std::string_view reply)
    {
        held.add(reply);
        flush();
    }
    void flush()
    {
        held.flush([this](std::span<const std::byte> replies) {
            received.append(reinterpret_cast<const char*>(replies.data()), replies.size());
        });
    }
};

}  // namespace

TEST_CASE("Replies are held back while a request may still be retried")
{
    reply_collector client;
    retry_buffer under_test{client.held};
    under_test.save_request(bytes("SELECT"), false);
    client.pass("notice,");
    CHECK(client.received.empty());
    SECTION("the server succeeds: all replies are sent once and in order")
    {
        under_test.forbid_retry();
        client.flush();
        client.pass("row");
        CHECK(client.received == "notice,row");
        CHECK_FALSE(under_test.can_retry());
        CHECK_FALSE(under_test.schedule_for_error("25006"));
    }
    SECTION("the standby refuses the request: its replies are discarded")
    {
        REQUIRE(under_test.schedule_for_error("25006"));
        client.pass("ready");
        const auto retrying = under_test.begin_retry();
        CHECK(std::string_view{reinterpret_cast<const char*>(retrying.data()), retrying.size()} ==
              "SELECT");
        client.pass("row");
        CHECK(client.received == "row");
        CHECK(under_test.was_rejected_as_write());
    }
    SECTION("a recovery conflict does not mark the request as a write")
    {
        REQUIRE(under_test.schedule_for_error("40001"));
        (void)under_test.begin_retry();
        CHECK_FALSE(under_test.was_rejected_as_write());
    }
    SECTION("an ordinary error causes no retry")
    {
        CHECK_FALSE(under_test.schedule_for_error("42P01"));
        CHECK(under_test.can_retry());
    }
    under_test.forget();
    CHECK_FALSE(under_test.can_retry());
    CHECK(under_test.messages().empty());
}

TEST_CASE("A read on the primary is retried after a lost connection, but not after an error")
{
    held_replies held;
    retry_buffer under_test{held};
    under_test.save_request(bytes("SELECT"), true);
    CHECK_FALSE(under_test.schedule_for_error("25006"));
    SECTION("the request turns out to do more than read")
    {
        held.add("description");
        under_test.forbid_retry_on_primary();
        CHECK_FALSE(under_test.can_retry());
        CHECK(held.size() == 0);
    }
    SECTION("the request only reads")
    {
        under_test.schedule();
        CHECK(under_test.is_due());
        (void)under_test.begin_retry();
        CHECK(under_test.is_retrying());
        CHECK_FALSE(under_test.can_retry());
    }
}

TEST_CASE("A request on a standby can be retried whatever its effects are")
{
    held_replies held;
    retry_buffer under_test{held};
    under_test.save_request(bytes("SELECT"), false);
    under_test.forbid_retry_on_primary();
    CHECK(under_test.can_retry());
}
