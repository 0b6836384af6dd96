#include "core/session/request/retry_buffer.hpp"

#include <catch2/catch.hpp>

#include <span>
#include <string>
#include <string_view>

using pgtorii::core::retry_buffer;

namespace {

std::span<const std::byte> bytes(std::string_view text)
{
    return std::as_bytes(std::span{text});
}

/// Collects the replies that reach the client, directly or after being held back.
struct reply_collector {
    std::string received;
    void pass(retry_buffer& retry_state, std::string_view reply)
    {
        if (!retry_state.try_hold(bytes(reply))) received += reply;
    }
    void release(retry_buffer& retry_state)
    {
        retry_state.release([this](std::span<const std::byte> held) {
            received.append(reinterpret_cast<const char*>(held.data()), held.size());
        });
    }
};

}  // namespace

TEST_CASE("Replies are held back while a request may still be retried")
{
    retry_buffer under_test;
    reply_collector client;
    under_test.save_request(bytes("SELECT"), false);
    client.pass(under_test, "notice,");
    CHECK(client.received.empty());
    SECTION("the server succeeds: all replies are sent once and in order")
    {
        client.release(under_test);
        client.pass(under_test, "row");
        CHECK(client.received == "notice,row");
        CHECK_FALSE(under_test.can_retry());
        CHECK_FALSE(under_test.schedule_for_error("25006"));
    }
    SECTION("the standby refuses the request: its replies are discarded")
    {
        REQUIRE(under_test.schedule_for_error("25006"));
        client.pass(under_test, "ready");
        const auto retrying = under_test.begin_retry();
        CHECK(std::string_view{reinterpret_cast<const char*>(retrying.data()), retrying.size()} ==
              "SELECT");
        client.pass(under_test, "row");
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
    retry_buffer under_test;
    under_test.save_request(bytes("SELECT"), true);
    CHECK_FALSE(under_test.schedule_for_error("25006"));
    SECTION("the request turns out to do more than read")
    {
        under_test.forbid_retry_on_primary();
        CHECK_FALSE(under_test.can_retry());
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
    retry_buffer under_test;
    under_test.save_request(bytes("SELECT"), false);
    under_test.forbid_retry_on_primary();
    CHECK(under_test.can_retry());
}
