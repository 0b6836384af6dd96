#include "core/session/request/client_stream.hpp"

#include "config/load/load.hpp"
#include "protocol/writer.hpp"

#include "test/unit/rounds.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <cstddef>
#include <random>
#include <string>
#include <tuple>
#include <vector>

using pgtorii::config::settings;
using pgtorii::core::client_stream;
using pgtorii::core::request_framing;
using pgtorii::protocol::message_buffer;
using step = client_stream::step::kind;

namespace {

using found_request = std::tuple<request_framing::kind, std::size_t, bool, bool>;

/// Returns the requests of a stream that arrives in pieces of up to `piece_max` bytes.
std::vector<found_request> requests_of(std::span<const std::byte> all, const settings& limits,
                                       std::mt19937& random, std::size_t piece_max)
{
    client_stream stream;
    std::vector<found_request> requests;
    std::size_t begin = 0;
    std::size_t end = 0;
    bool is_in_request = false;
    for (;;) {
        const auto next = stream.next(all.subspan(begin, end - begin), limits, is_in_request);
        if (next.what == step::wait) {
            REQUIRE(next.bytes > end - begin);
            if (end == all.size()) return requests;
            const std::size_t piece = 1 + random() % piece_max;
            end = std::min(end + piece, all.size());
        } else if (next.what == step::serve) {
            requests.emplace_back(next.found.type, next.found.bytes, next.found.is_whole,
                                  next.found.has_end);
            if (next.found.type == request_framing::kind::terminate) return requests;
            begin += next.found.bytes;
            is_in_request = !next.found.has_end;
        } else {
            REQUIRE(next.what != step::refuse);
            begin += next.bytes;
        }
        REQUIRE(begin <= end);
    }
}

void add_random_request(message_buffer& out, std::mt19937& random)
{
    const std::string text(random() % 300, 'x');
    switch (random() % 6) {
    case 0: out.query(text); break;
    case 1: out.parse("", text).bind("", "").execute("").sync(); break;
    case 2: out.parse("s", text).flush().bind("", "s").execute("").sync(); break;
    case 3: out.sync(); break;
    case 4: out.copy_fail("late"); break;  // left over from a failed COPY
    default: out.close_statement("s").sync(); break;
    }
}

}  // namespace

TEST_CASE("A client's stream yields the same requests however it is split")
{
    const auto limits = pgtorii::config::load_text("pgpool.conf", {}).values;
    for (unsigned seed = 1; seed <= pgtorii::test::rounds(300U); ++seed) {
        INFO("seed " << seed);
        std::mt19937 random{seed};
        message_buffer sent;
        for (int i = 0; i < 20; ++i) add_random_request(sent, random);
        sent.terminate();
        const auto whole = requests_of(sent.bytes(), limits, random, sent.size());
        CHECK(std::get<0>(whole.back()) == request_framing::kind::terminate);
        for (const std::size_t piece_max : {1U, 7U, 200U})
            REQUIRE(requests_of(sent.bytes(), limits, random, piece_max) == whole);
    }
}

TEST_CASE("A query that is too long to be buffered is streamed")
{
    const auto limits = pgtorii::config::load_text("pgpool.conf", {}).values;
    message_buffer sent;
    sent.query(std::string(static_cast<std::size_t>(limits.long_statement_size_max) + 1, 'x'));
    client_stream stream;
    const auto all = sent.bytes();
    const auto early = stream.next(all.first(100), limits, false);
    CHECK(early.what == step::wait);
    REQUIRE(early.bytes == pgtorii::core::head_bytes_max);
    const auto next = stream.next(all.first(early.bytes), limits, false);
    REQUIRE(next.what == step::serve);
    CHECK_FALSE(next.found.is_whole);
    CHECK(next.found.bytes == early.bytes);

    stream.begin_streaming(all.size() - early.bytes);
    SECTION("it is forwarded to its end")
    {
        stream.note_streamed(all.size() - early.bytes);
        CHECK(stream.next({}, limits, false).what == step::wait);
    }
    SECTION("the rest is dropped if the server is lost")
    {
        stream.note_streamed(10);
        stream.drop_rest();
        CHECK(stream.streaming_bytes() == 0);
        const auto rest = all.subspan(early.bytes + 10);
        const auto dropped = stream.next(rest, limits, false);
        CHECK(dropped.what == step::drop);
        CHECK(dropped.bytes == rest.size());
    }
}

TEST_CASE("After a refused part of a request, all messages up to the Sync are dropped")
{
    const auto limits = pgtorii::config::load_text("pgpool.conf", {}).values;
    message_buffer sent;
    sent.bind("", "").execute("").sync().query("SELECT 1");
    client_stream stream;
    stream.drop_until_sync();
    auto rest = sent.bytes();
    std::string steps;
    while (stream.drops_until_sync()) {
        const auto next = stream.next(rest, limits, false);
        steps += next.what == step::drop ? 'd' : next.what == step::answer ? 'a' : '?';
        rest = rest.subspan(next.bytes);
    }
    CHECK(steps == "dda");
    CHECK(stream.next(rest, limits, false).found.type == request_framing::kind::query);
}

TEST_CASE("If a client pauses within a request, the messages received so far are served")
{
    const auto limits = pgtorii::config::load_text("pgpool.conf", {}).values;
    message_buffer sent;
    sent.parse("", "SELECT 1");
    client_stream stream;
    REQUIRE(stream.next(sent.bytes(), limits, false).what == step::wait);
    CHECK(stream.has_partial_request(sent.size()));
    stream.note_client_pause(true);
    const auto next = stream.next(sent.bytes(), limits, false);
    REQUIRE(next.what == step::serve);
    CHECK(next.found.bytes == sent.size());
    CHECK_FALSE(next.found.has_end);
}

TEST_CASE("An invalid client message is refused at its position in the stream")
{
    const auto limits = pgtorii::config::load_text("pgpool.conf", {}).values;
    client_stream stream;
    const std::vector<std::byte> unknown{std::byte{'!'}, {}, {}, {}, std::byte{4}};
    CHECK(stream.next(unknown, limits, false).what == step::refuse);
    // Valid messages before the invalid one are served first.
    message_buffer sent;
    sent.parse("", "SELECT 1").raw(unknown);
    const auto next = stream.next(sent.bytes(), limits, false);
    REQUIRE(next.what == step::serve);
    CHECK(next.found.bytes == sent.size() - unknown.size());
}
