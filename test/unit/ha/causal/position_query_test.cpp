#include "ha/causal/position_query.hpp"

#include "ha/view/error.hpp"
#include "protocol/byte_reader.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii;
using namespace pgtorii::ha;
using protocol::message_buffer;
using position = wal_position;

namespace {

using row = std::vector<std::optional<std::string_view>>;

message_buffer start_for_position(std::string_view version = "15.4")
{
    message_buffer out;
    const std::array<std::byte, 4> secret{};
    out.authentication_ok()
        .parameter_status("server_version", version)
        .backend_key_data(1234, secret)
        .ready_for_query('I');
    return out;
}

message_buffer answer_of(const row& columns)
{
    message_buffer out;
    out.row_description({"a"});
    out.data_row(columns);
    out.command_complete("SELECT 1").ready_for_query('I');
    return out;
}

message_buffer error_of(std::string severity)
{
    message_buffer out;
    out.error_response({.severity = std::move(severity),
                        .sqlstate = "55000",
                        .message = "recovery is in progress",
                        .detail = {},
                        .hint = {}});
    return out;
}

const check_login monitor{.user = "monitor", .database = "postgres", .password = ""};

struct sampled_server {
    void ask(bool of_primary, bool with_snapshot = false)
    {
        query.send(client, of_primary, with_snapshot);
    }
    std::optional<wal_position> position() { return query.read(client.reply()); }

    sql_client client{monitor};
    position_query query;
};

void log_in(sampled_server& server, std::string_view version = "15.4")
{
    server.client.on_sent();
    server.client.on_bytes(start_for_position(version).bytes());
}

std::string question_in(sampled_server& server)
{
    auto sent = std::string(protocol::as_text(server.client.output()));
    server.client.on_sent();
    return sent;
}

}  // namespace

TEST_CASE("One connection serves many questions, and answers have position and timeline")
{
    sampled_server server;
    CHECK_FALSE(server.client.is_done());
    server.client.on_sent();
    server.client.on_bytes(start_for_position().bytes());
    REQUIRE(server.client.is_done());
    CHECK_FALSE(server.client.failure());

    server.ask(true);
    CHECK_FALSE(server.client.is_done());
    CHECK(question_in(server).find("pg_current_wal_insert_lsn()") != std::string::npos);
    server.client.on_bytes(answer_of({"1/10", "000000030000000100000000", "16", "8192"}).bytes());
    REQUIRE(server.client.is_done());
    CHECK(server.position() == position{.lsn = 0x1'0000'0010, .timeline = 3});

    server.ask(false);
    CHECK_FALSE(server.position());
    CHECK(question_in(server).find("pg_last_wal_replay_lsn()") != std::string::npos);
    const auto said = answer_of({"0/FF", "12"});
    for (const auto byte : said.bytes()) {
        server.client.on_bytes(std::span(&byte, 1));
    }
    REQUIRE(server.client.is_done());
    CHECK(server.position() == position{.lsn = 0xff, .timeline = 12});
}

TEST_CASE("The query for a position is prepared once, unless the server has refused it")
{
    sampled_server server;
    log_in(server);
    const auto ask = [&server](const message_buffer& answer) {
        server.ask(true);
        auto sent = question_in(server);
        server.client.on_bytes(answer.bytes());
        return sent;
    };
    const auto answer = answer_of({"1/10", "000000030000000100000000", "16", "8192"});
    auto refusal = error_of("ERROR");
    refusal.ready_for_query('I');
    CHECK(ask(answer).front() == 'P');
    CHECK(ask(refusal).front() == 'B');
    CHECK(ask(answer).front() == 'Q');
    CHECK(ask(answer).front() == 'Q');
}

TEST_CASE("Right behind a page's header nothing has been written: the page's start counts")
{
    struct row_of_case {
        std::string_view lsn;
        std::string_view offset;
        std::uint64_t expected;
    };
    constexpr row_of_case cases[] = {
        {"0/4000028", "40", 0x400'0000},       // first page of a segment: a long header
        {"0/4002018", "8216", 0x400'2000},     // another page: a short one
        {"0/4002020", "8224", 0x400'2020},     // something stands behind the header
        {"0/4002028", "8232", 0x400'2028},     // a long header's length, not in a first page
        {"0/4000018", "24", 0x400'0018},       // a first page has no short header
        {"0/4100028", "1048616", 0x410'0028},  // a first page only of smaller segments
    };
    for (const auto& each : cases) {
        INFO(each.lsn);
        sampled_server server;
        log_in(server);
        server.ask(true);
        server.client.on_bytes(
            answer_of({each.lsn, "000000010000000000000004", each.offset, "8192"}).bytes());
        REQUIRE(server.position());
        CHECK(server.position()->lsn == each.expected);
    }
}

TEST_CASE("Servers older than 10 are asked for positions by their own names")
{
    sampled_server server;
    log_in(server, "9.6.24");
    server.ask(true);
    CHECK(question_in(server).find("pg_current_xlog_insert_location()") != std::string::npos);
}

TEST_CASE("A server without a position has none, and may be asked again")
{
    sampled_server server;
    log_in(server);
    server.ask(true);
    server.client.on_sent();
    SECTION("an error")
    {
        auto said = error_of("ERROR");
        said.ready_for_query('I');
        server.client.on_bytes(said.bytes());
    }
    SECTION("nulls")
    {
        server.client.on_bytes(answer_of({std::nullopt, std::nullopt, "1"}).bytes());
    }
    SECTION("no timeline")
    {
        server.client.on_bytes(answer_of({"0/1", std::nullopt, "0"}).bytes());
    }
    SECTION("words")
    {
        server.client.on_bytes(answer_of({"here", std::nullopt, "1"}).bytes());
    }
    SECTION("no row")
    {
        message_buffer said;
        said.row_description({"a"});
        said.command_complete("SELECT 0").ready_for_query('I');
        server.client.on_bytes(said.bytes());
    }
    REQUIRE(server.client.is_done());
    CHECK_FALSE(server.client.failure());
    CHECK_FALSE(server.position());
    server.ask(false);
    server.client.on_bytes(answer_of({"0/1", "1"}).bytes());
    CHECK(server.position());
}

TEST_CASE("What doesn't fit ends the conversation")
{
    sampled_server server;
    SECTION("a refused log-in")
    {
        server.client.on_bytes(error_of("FATAL").bytes());
        CHECK(server.client.failure() == errc::server_refused);
    }
    SECTION("a password that we have not")
    {
        message_buffer said;
        said.authentication_cleartext_password();
        server.client.on_bytes(said.bytes());
        CHECK(server.client.failure() == errc::password_missing);
    }
    SECTION("a goodbye while idle")
    {
        log_in(server);
        server.client.on_bytes(error_of("FATAL").bytes());
        CHECK(server.client.failure() == errc::server_refused);
    }
    SECTION("an answer to nothing")
    {
        log_in(server);
        server.client.on_bytes(answer_of({"0/1", "1"}).bytes());
        CHECK(server.client.failure() == errc::reply_unexpected);
    }
    SECTION("the end")
    {
        log_in(server);
        server.ask(true);
        server.client.on_end();
        CHECK(server.client.failure() == errc::connection_lost);
    }
    SECTION("a changed parameter is no trouble")
    {
        log_in(server);
        message_buffer said;
        said.parameter_status("TimeZone", "UTC");
        server.client.on_bytes(said.bytes());
        CHECK_FALSE(server.client.failure());
    }
}

TEST_CASE("A snapshot is identified by its ended transactions, its timeline and the last crash")
{
    const auto snapshot_of = [](std::string_view file, std::string_view ended,
                                std::string_view marker) {
        sampled_server server;
        log_in(server);
        server.ask(true, true);
        CHECK(question_in(server).find("stat_reset_time") != std::string::npos);
        server.client.on_bytes(
            answer_of({"1/10", file, "16", "8192", "700", ended, marker}).bytes());
        const auto first = server.position().value();
        CHECK(first.xid == 700);
        server.ask(true, true);
        CHECK(question_in(server).find("stat_reset_time") == std::string::npos);
        server.client.on_bytes(answer_of({"1/90", file, "144", "8192", "700", ended}).bytes());
        CHECK(server.position().value().snapshot == first.snapshot);
        return first.snapshot;
    };
    constexpr std::string_view file = "000000030000000100000000";
    const auto known = snapshot_of(file, "698", "1");
    CHECK(known == snapshot_of(file, "698", "1"));
    CHECK(known != snapshot_of(file, "699", "1"));
    CHECK(known != snapshot_of(file, "698", "2"));
    CHECK(known != snapshot_of("000000040000000100000000", "698", "1"));
}
