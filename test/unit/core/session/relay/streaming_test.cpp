#include "core/session/relay/relay.hpp"

#include "protocol/server_messages.hpp"
#include "test/unit/core/session/stage_fixture.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace pgtorii::core::stage_test::streaming_test {

namespace {

constexpr std::string_view a_copy = "COPY t FROM STDIN";
constexpr auto small_limits = "analyze_bytes_max = 1024\nlong_statement_size_max = 0\n";
/// Longer than any message that is buffered with `small_limits`.
constexpr std::size_t long_bytes = 2 * runtime::worker::buffer_bytes + 10'000;

messages message_of(char type, std::string_view body = {})
{
    return messages{}
        .head(type, static_cast<std::uint32_t>(body.size() + 4))
        .raw(std::as_bytes(std::span{body}));
}
messages operator+(messages first, const messages& second)
{
    return first.raw(second.bytes());
}
messages copy_in_response()
{
    return message_of('G', std::string(3, '\0'));
}
messages copy_done()
{
    return message_of('c');
}
/// A FunctionCall without arguments, followed by `padding` bytes.
messages function_call(std::uint16_t oid, std::size_t padding = 0)
{
    std::string body(10 + padding, '\0');
    body[2] = static_cast<char>(oid >> 8);
    body[3] = static_cast<char>(oid);
    return message_of('F', body);
}
/// The type is declared, so that pgtorii adds no Describe.
messages parse_and_long_bind()
{
    constexpr std::array types{protocol::text_type_oid};
    const std::string value(long_bytes, 'x');
    const std::array<std::optional<std::string_view>, 1> values{value};
    return messages{}.parse("", "DELETE FROM t WHERE a = $1", types).bind("", "", values);
}
messages function_result(char status)
{
    return message_of('V', std::string(4, '\0')).ready_for_query(status);
}

/// Returns true if exactly these messages have arrived.
bool has_received(peer& receiver, const messages& expected)
{
    std::string all;
    for (auto next = receiver.receive({}); !next.empty(); next = receiver.receive({})) all += next;
    return all == protocol::as_text(expected.bytes());
}

protocol::pg_error next_error(peer& receiver)
{
    const auto message = receiver.receive({});
    REQUIRE(message.starts_with('E'));
    const auto body = std::as_bytes(std::span{message}).subspan(protocol::frame_header::size);
    return protocol::read_error(body).to_error();
}

class streaming_fixture : public stage_fixture {
public:
    streaming_fixture() : stage_fixture(small_limits) {}

    /// Runs a COPY FROM STDIN up to its CopyInResponse. The extended one has a Sync, as in libpq.
    void begin_copy(bool is_extended = false)
    {
        relay(is_extended ? parse_bind_execute(a_copy).sync() : query(a_copy));
        REQUIRE(primary.received() == (is_extended ? "P B E S" : "Q(COPY t FROM STDIN)"));
        if (is_extended) send_from(primary, messages{}.parse_complete().bind_complete());
        send_from(primary, copy_in_response());
        REQUIRE(client.received() == (is_extended ? "1 2 G" : "G"));
    }
    /// Sends the client's bytes in parts, and lets the session react to each.
    void send_in_parts(std::span<const std::byte> bytes, std::size_t part_bytes)
    {
        for (std::size_t at = 0; at < bytes.size(); at += part_bytes)
            send_from(client,
                      messages{}.raw(bytes.subspan(at, std::min(part_bytes, bytes.size() - at))));
    }
    /// Starts a request without its last bytes, and then sends those in two parts.
    void relay_in_parts(const messages& sent)
    {
        constexpr std::size_t rest = 2'000;
        relay(messages{}.raw(sent.bytes().first(sent.size() - rest)));
        send_in_parts(sent.bytes().last(rest), rest / 2);
    }
    /// Ends the request with this answer of the primary, and returns what the client receives.
    std::string answer(const messages& replies)
    {
        send_from(primary, replies);
        CHECK(run(end_request()) == request_outcome::answered);
        return client.received();
    }
};

}  // namespace

TEST_CASE_METHOD(streaming_fixture, "COPY data reaches the primary unchanged, however it is split")
{
    const bool is_extended = GENERATE(false, true);
    const auto part_bytes = GENERATE(as<std::size_t>{}, 1, 4, 7, 13, 1'000);
    CAPTURE(is_extended, part_bytes);
    begin_copy(is_extended);
    auto data =
        message_of('d', "1\n") + message_of('d') + message_of('d', "a longer row\n") + copy_done();
    if (is_extended) data.sync();
    send_in_parts(data.bytes(), part_bytes);
    CHECK(has_received(primary, data));
    CHECK(answer(completion_reply("COPY 2")) == "C Z(I)");
    CHECK(standby.received().empty());
}

TEST_CASE_METHOD(streaming_fixture, "CopyFail ends a COPY, also if it arrives in parts")
{
    const auto part_bytes = GENERATE(as<std::size_t>{}, 6, 1'000);
    begin_copy();
    const auto failure = messages{}.copy_fail("the file is missing");
    send_in_parts(failure.bytes(), part_bytes);
    CHECK(has_received(primary, failure));
    CHECK(answer(error_and_ready("57014")) == "E(57014) Z(I)");
}

TEST_CASE_METHOD(streaming_fixture, "Flush and Sync have no effect during the COPY of a Query")
{
    begin_copy();
    send_from(client, message_of('d', "1\n").flush().sync() + message_of('d', "2\n") + copy_done());
    CHECK(primary.received() == "d d c");
    CHECK(answer(completion_reply("COPY 2")) == "C Z(I)");
}

TEST_CASE_METHOD(streaming_fixture, "A Query after CopyDone is a request of its own")
{
    begin_copy();
    send_from(client, copy_done().query(a_write));
    CHECK(primary.received() == "c");
    CHECK(answer(completion_reply("COPY 0")) == "C Z(I)");
    relay({});
    CHECK(primary.received() == "Q(DELETE FROM t)");
}

TEST_CASE_METHOD(streaming_fixture, "The data of a COPY that has failed is discarded")
{
    begin_copy();
    CHECK(answer(error_and_ready("22P02")) == "E(22P02) Z(I)");
    relay(message_of('d', "1\n") + copy_done().query(a_write));
    CHECK(primary.received() == "Q(DELETE FROM t)");
}

TEST_CASE_METHOD(streaming_fixture, "A CopyData message is sent to its end although the COPY fails")
{
    begin_copy();
    const auto data = message_of('d', "a row in two parts\n");
    send_from(client, messages{}.raw(data.bytes().first(10)));
    send_from(primary, error_and_ready("22P02"));
    CHECK(relayed.is_running());
    send_from(client, messages{}.raw(data.bytes().subspan(10)));
    CHECK(has_received(primary, data));
    CHECK(run(end_request()) == request_outcome::answered);
    CHECK(client.received() == "E(22P02) Z(I)");
}

TEST_CASE_METHOD(streaming_fixture, "A message that has no place in a COPY ends the session")
{
    const auto [sent, expected] = GENERATE(table<messages, std::string>({
        {query(a_write), "unexpected message type 0x51 during COPY from stdin"},
        {messages{}.parse("", a_write), "unexpected message type 0x50 during COPY from stdin"},
        {function_call(952), "unexpected message type 0x46 during COPY from stdin"},
        {messages{}.password_message("x"), "invalid frontend message type 112"},
        {message_of('?'), "invalid frontend message type 63"},
        {messages{}.head('d', 3), "invalid message length"},
    }));
    const bool is_extended = GENERATE(false, true);
    CAPTURE(expected, is_extended);
    begin_copy(is_extended);
    const auto data = message_of('d', "1\n");
    send_from(client, data + sent);
    const auto error = next_error(client);
    CHECK(error.severity == "FATAL");
    CHECK(error.sqlstate == "08P01");
    CHECK(error.message == expected);
    CHECK(has_received(primary, data));
    CHECK(run(end_request()) == request_outcome::session_ended);
    CHECK(client.received().empty());
}

TEST_CASE_METHOD(streaming_fixture, "Terminate during a COPY ends the session without an error")
{
    begin_copy();
    send_from(client, messages{}.terminate());
    CHECK(primary.received().empty());
    CHECK(run(end_request()) == request_outcome::session_ended);
    CHECK(client.received().empty());
}

TEST_CASE_METHOD(streaming_fixture,
                 "A statement between a failed COPY and its final Sync ends the session")
{
    begin_copy(true);
    const auto failure = messages{}.error_response({.sqlstate = "22P02", .message = "no"});
    const auto statement = parse_bind_execute(a_write).sync();
    SECTION("the error comes first")
    {
        send_from(primary, failure);
        send_from(client, copy_done() + statement);
        CHECK(client.received() == "E(22P02) E(08P01)");
        CHECK_THAT(primary.received(), !Catch::Contains("P"));
    }
    SECTION("the statement comes first")
    {
        send_from(client, copy_done() + statement);
        send_from(primary, failure);
        const auto error = next_error(client);
        CHECK(error.severity == "FATAL");
        CHECK(error.sqlstate == "22P02");
        CHECK_THAT(error.hint, Catch::StartsWith("Send Sync directly after CopyDone"));
    }
    CHECK(run(end_request()) == request_outcome::session_ended);
    CHECK(client.received().empty());
}

TEST_CASE_METHOD(streaming_fixture, "A Query that is too long to buffer is streamed to the primary")
{
    const auto sent = query("SELECT '" + std::string(long_bytes, 'x') + "'");
    relay_in_parts(sent);
    CHECK(has_received(primary, sent));
    CHECK(answer(one_row("x")) == "T D(x) C Z(I)");
    CHECK(standby.received().empty());
}

TEST_CASE_METHOD(streaming_fixture, "A Bind that is too long to buffer is streamed to the primary")
{
    const auto sent = parse_and_long_bind().execute("").sync();
    relay_in_parts(sent);
    CHECK(has_received(primary, sent));
    CHECK(answer(messages{}.parse_complete().bind_complete() + completion_reply("DELETE 1")) ==
          "1 2 C Z(I)");
}

TEST_CASE_METHOD(streaming_fixture, "A FunctionCall needs no Sync, whatever its length")
{
    const bool is_long = GENERATE(false, true);
    const auto sent = function_call(955, is_long ? long_bytes : 0);
    if (is_long)
        relay_in_parts(sent);
    else
        relay(sent);
    CHECK(has_received(primary, sent));
    CHECK(answer(function_result('I')) == "V Z(I)");
}

TEST_CASE("A FunctionCall pins the session, unless it is for a large object")
{
    // lo_open, loread, lo_truncate64, pg_advisory_lock and set_config.
    const auto [oid, pins] = GENERATE(table<std::uint16_t, bool>(
        {{952, false}, {954, false}, {3172, false}, {2880, true}, {2078, true}}));
    CAPTURE(oid);
    stage_fixture stages;
    stages.session.client.mode = config::pool_mode::transaction;
    stages.relay(function_call(oid));
    CHECK(stages.primary.received() == "F");
    CHECK(stages.session.pinning.is_pinned() == pins);
}

TEST_CASE_METHOD(streaming_fixture, "After an error, only the Sync of a streamed request is sent")
{
    relay_in_parts(parse_and_long_bind());
    REQUIRE(primary.received() == "P B");
    send_from(primary, messages{}.error_response({.sqlstate = "42P01", .message = "no"}));
    send_from(client, messages{}.execute("").query(a_write).sync());
    CHECK(primary.received() == "S");
    CHECK(answer(messages{}.ready_for_query('I')) == "E(42P01) Z(I)");
}

}  // namespace pgtorii::core::stage_test::streaming_test
