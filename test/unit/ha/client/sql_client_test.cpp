#include "ha/client/sql_client.hpp"

#include "ha/view/error.hpp"
#include "protocol/byte_reader.hpp"

#include <catch2/catch.hpp>

#include <random>

using namespace pgtorii;
using namespace pgtorii::ha;
using protocol::message_buffer;

namespace {

using sent_values = std::vector<std::optional<std::string_view>>;

struct ready_client : sql_client {
    explicit ready_client(std::size_t limit = default_reply_bytes_max)
        : sql_client({.user = "ann", .database = "shop", .password = ""}, limit)
    {
        skip_login();
    }

    /// Returns the types of the messages that were waiting to be sent.
    std::string take_sent_types()
    {
        std::string types;
        for (auto rest = output(); const auto header = protocol::peek_header(rest);) {
            types += header->type;
            rest = rest.subspan(header->total());
        }
        on_sent();
        return types;
    }
};

void add_server_error(message_buffer& out, const char* severity)
{
    out.error_response(
        {.severity = severity, .sqlstate = "22012", .message = "no", .detail = {}, .hint = {}});
}

std::string shown_row(const sql_row& row)
{
    std::string text;
    for (std::size_t i = 0; i < row.size(); ++i)
        text += row[i].is_null ? "null," : "'" + std::string{row[i].text} + "',";
    return text + ";";
}

/// Appends a random reply, and returns its rows as shown_row() shows them.
std::string add_random_reply(message_buffer& out, std::minstd_rand& random, bool fails)
{
    const sent_values values{std::nullopt, "", "a\tb\n", "null"};
    std::string shown;
    for (auto results = random() % 3; results > 0; --results) {
        if (random() % 2 == 0) out.row_description({"a"});
        for (auto rows = random() % 4; rows > 0; --rows) {
            sent_values row(random() % 30);
            for (auto& each : row) {
                each = values[random() % values.size()];
                shown += each ? "'" + std::string{*each} + "'," : "null,";
            }
            out.data_row(row);
            shown += ";";
        }
        out.parameter_status("TimeZone", "UTC").command_complete("SELECT");
    }
    if (fails) add_server_error(out, "ERROR");
    out.ready_for_query('I');
    return shown;
}

}  // namespace

TEST_CASE("Each request of the SQL client gets its own rows and error, in pieces of any size")
{
    std::minstd_rand random(90);
    ready_client client;
    for (int round = 0; round < 2'000; ++round) {
        CAPTURE(round);
        message_buffer said;
        std::vector<std::pair<std::string, bool>> expected(1 + random() % 3);
        for (auto& [rows, fails] : expected) {
            client.query("SELECT");
            fails = random() % 3 == 0;
            rows = add_random_reply(said, random, fails);
        }
        client.on_sent();
        for (auto rest = said.bytes(); !rest.empty();) {
            REQUIRE_FALSE(client.is_done());
            const auto piece = rest.first(1 + random() % rest.size());
            client.on_bytes(piece);
            rest = rest.subspan(piece.size());
        }
        REQUIRE((client.is_done() && !client.failure()));
        REQUIRE(client.replies().size() == expected.size());
        for (std::size_t i = 0; i < expected.size(); ++i) {
            const auto& reply = client.replies()[i];
            const auto& [rows, fails] = expected[i];
            std::string received;
            for (const auto& row : reply.received_rows()) received += shown_row(row);
            REQUIRE(received == rows);
            REQUIRE(reply.has_succeeded() == !fails);
            if (fails) REQUIRE((reply.rows().empty() && reply.last_row().size() == 0));
            if (!fails && !rows.empty()) REQUIRE(rows.ends_with(shown_row(reply.last_row())));
        }
    }
}

TEST_CASE("The SQL client gives no rows of an unfinished request, or of an earlier one")
{
    ready_client client;
    client.query("SELECT");
    client.on_sent();
    message_buffer said;
    said.row_description({"name"});
    said.data_row(sent_values{"ann"}).command_complete("SELECT 1");
    SECTION("unfinished")
    {
        client.on_bytes(said.bytes());
        client.on_end();
        CHECK(client.failure() == errc::connection_lost);
    }
    SECTION("earlier")
    {
        said.ready_for_query('I');
        add_server_error(said, "FATAL");
        client.on_bytes(said.bytes());
        CHECK(client.reply().results.at(0).columns == std::vector<std::string>{"name"});
        CHECK(client.reply().last_row()[0].text == "ann");
        CHECK(client.reply().last_row()[1].is_null);
        client.query("SELECT");
        CHECK(client.take_sent_types().empty());
        CHECK(client.refusal() == "no");
    }
    CHECK(client.is_done());
    CHECK(client.reply().rows().empty());
    CHECK(client.reply().last_row()[0].is_null);
}

TEST_CASE("The SQL client parses a named statement once")
{
    ready_client client;
    message_buffer said;
    said.ready_for_query('I');
    for (const std::string_view expected : {"PBEPBES", "PBEBES"}) {
        client.execute(
            {{.text = "SELECT 1"}, {.text = "SELECT $1", .parameters = {"x"}, .name = "n"}});
        CHECK(client.take_sent_types() == expected);
        client.on_bytes(said.bytes());
    }
}

TEST_CASE("The limits of the SQL client apply to each request")
{
    const bool limits_rows = GENERATE(false, true);
    const std::size_t fitting = limits_rows ? sql_client::row_count_max : 100;
    ready_client client{limits_rows ? sql_client::default_reply_bytes_max : 100 * 7 + 6};
    for (const auto count : {fitting, fitting, fitting + 1}) {
        message_buffer said;
        for (std::size_t i = 0; i < count; ++i) said.data_row(sent_values{});
        client.query("SELECT");
        client.on_sent();
        client.on_bytes(said.ready_for_query('I').bytes());
        CHECK(client.reply().rows().size() == (count == fitting ? count : 0));
    }
    CHECK(client.failure() == errc::reply_too_big);
}

TEST_CASE("The SQL client sends no password by a method that require_auth excludes")
{
    sql_client client{{.user = "ann",
                       .database = "shop",
                       .password = "secret",
                       .allowed_methods = {.none = false, .password = false, .md5 = false}}};
    client.on_sent();
    message_buffer said;
    SECTION("none")
    {
        said.authentication_ok();
    }
    SECTION("password")
    {
        said.authentication_cleartext_password();
    }
    SECTION("md5")
    {
        said.authentication_md5_password(std::array<std::byte, 4>{});
    }
    client.on_bytes(said.bytes());
    CHECK(client.failure() == errc::authentication_forbidden);
    CHECK(client.output().empty());
}
