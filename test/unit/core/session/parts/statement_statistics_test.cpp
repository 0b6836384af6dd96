// What a session's statements add to SHOW POOL_QUERIES.

#include "core/base/clock.hpp"
#include "core/session/parts/statement_statistics.hpp"
#include "test/unit/core/session/session_fixture.hpp"

#include <catch2/catch.hpp>
#include <fmt/format.h>

#include <chrono>
#include <string>
#include <string_view>

namespace pgtorii::core::statement_statistics_test {
namespace {

using namespace std::literals;
using messages = protocol::message_buffer;

constexpr auto a_delete = "DELETE FROM t";
constexpr auto an_update = "UPDATE t SET a = b";

messages completion(std::string_view tag, char status = 'I')
{
    return messages{}.command_complete(tag).ready_for_query(status);
}

messages failure()
{
    return messages{}.error_response({.sqlstate = "23505", .message = "no"}).ready_for_query('I');
}

/// One whole session on the test's thread, with a virtual clock. The test plays the server.
class statistics_fixture : virtual_clock, worker_fixture {
public:
    explicit statistics_fixture(const std::string& parameters = {})
        : worker_fixture(
              settings_without_failover_hold(
                  "pool_mode = transaction\npin_unknown_functions = trust\n" + parameters),
              1)
    {
        add_idle_connection(server, 0);
        ++worker_.session_count;
        worker_.adopt(client.connect(), "[local]", 0);
        client.send(messages{}.startup_message("u", "d", {}));
        settle();
        REQUIRE(client.received() == "R K Z(I)");
    }
    ~statistics_fixture()
    {
        client.hang_up();
        server.hang_up();
        settle();
        settle(1min);
    }

    /// Runs the session until it waits, after `length` of virtual time.
    void settle(clock::duration length = {})
    {
        advance(length);
        for (int i = 0; i < 3; ++i) loop_.poll_at(clock::now());
    }
    void send(const messages& request)
    {
        client.send(request);
        settle();
        REQUIRE_FALSE(server.received().empty());
    }
    void reply(clock::duration delay, const messages& replies)
    {
        settle(delay);
        server.send(replies);
        settle();
        (void)client.received();
    }
    void query(std::string_view sql, clock::duration delay, const messages& replies)
    {
        send(messages{}.query(sql));
        reply(delay, replies);
    }
    query_report report() const { return worker_.queries.report(); }
    /// Describes the row whose text contains `text`.
    std::string counts_of(std::string_view text) const
    {
        for (const auto& each : report().rows) {
            if (!each.identity->text.contains(text)) continue;
            return fmt::format("calls {}, rows {}, errors {}, {} ms", each.counts.calls(),
                               each.counts.rows, each.counts.errors(),
                               each.counts.total_time / 1ms);
        }
        return "none";
    }

    peer client;
    peer server;
};

}  // namespace

TEST_CASE("The row count of a statement is the number that ends its command tag")
{
    CHECK(rows_in("INSERT 0 120\0"sv) == 120);
    CHECK(rows_in("SELECT 5000000000\0"sv) == 5'000'000'000);
    CHECK(rows_in("DELETE 9\0"sv) == 9);
    CHECK(rows_in("BEGIN\0"sv) == 0);
    CHECK(rows_in("\0"sv) == 0);
}

TEST_CASE_METHOD(statistics_fixture,
                 "Statements that differ only in literals share their statistics")
{
    query("DELETE FROM t WHERE a = 41", 10ms, completion("DELETE 2"));
    query("DELETE FROM t WHERE a = 42", 20ms, completion("DELETE 3"));
    query("DELETE FROM t WHERE a = 42", 30ms, completion("DELETE 4"));
    query("DELETE FROM t WHERE a = 42", 5ms, failure());
    CHECK(counts_of("DELETE") == "calls 3, rows 9, errors 1, 65 ms");

    const auto rows = report().rows;
    REQUIRE(rows.size() == 1);
    CHECK(rows[0].identity->text == "DELETE FROM t WHERE a = $1");
    CHECK(rows[0].identity->user == "u");
    CHECK(rows[0].identity->database == "d");
    CHECK(rows[0].counts.primary_calls() == 3);
    CHECK(rows[0].counts.max_time == 30ms);
}

TEST_CASE_METHOD(statistics_fixture, "Each statement of a Query has statistics of its own")
{
    send(messages{}.query(a_delete + "; "s + an_update));
    SECTION("if both succeed")
    {
        reply(20ms, messages{}.command_complete("DELETE 2").raw(completion("UPDATE 3").bytes()));
        CHECK(counts_of(a_delete) == "calls 1, rows 2, errors 0, 10 ms");
        CHECK(counts_of(an_update) == "calls 1, rows 3, errors 0, 10 ms");
    }
    SECTION("if the second fails later")
    {
        reply(10ms, messages{}.command_complete("DELETE 2"));
        reply(30ms, failure());
        CHECK(counts_of(a_delete) == "calls 1, rows 2, errors 0, 10 ms");
        CHECK(counts_of(an_update) == "calls 0, rows 0, errors 1, 30 ms");
    }
}

TEST_CASE_METHOD(statistics_fixture, "Executes that are answered apart are timed apart")
{
    auto request = messages{}.parse("", a_delete).bind("", "").execute("");
    send(request.parse("", an_update).bind("", "").execute("").sync());
    reply(10ms, messages{}.parse_complete().bind_complete().command_complete("DELETE 2"));
    reply(30ms, messages{}.parse_complete().bind_complete().raw(completion("UPDATE 3").bytes()));
    CHECK(counts_of(a_delete) == "calls 1, rows 2, errors 0, 10 ms");
    CHECK(counts_of(an_update) == "calls 1, rows 3, errors 0, 30 ms");
}

TEST_CASE_METHOD(statistics_fixture, "A Parse without an Execute takes time but is not a call")
{
    send(messages{}.parse("s", a_delete).sync());
    SECTION("if it succeeds")
    {
        reply(10ms, messages{}.parse_complete().ready_for_query('I'));
        CHECK(counts_of(a_delete) == "calls 0, rows 0, errors 0, 10 ms");
    }
    SECTION("if it fails")
    {
        reply(10ms, failure());
        CHECK(counts_of(a_delete) == "calls 0, rows 0, errors 1, 10 ms");
    }
}

TEST_CASE_METHOD(statistics_fixture, "An Execute is counted before its Sync arrives")
{
    send(messages{}.parse("", a_delete).bind("", "").execute("").flush());
    reply(10ms, messages{}.parse_complete().bind_complete().command_complete("DELETE 2"));
    CHECK(counts_of(a_delete) == "calls 1, rows 2, errors 0, 10 ms");
}

TEST_CASE_METHOD(statistics_fixture, "EXECUTE is counted as a call of the prepared statement")
{
    query("PREPARE p AS DELETE FROM t", 5ms, completion("PREPARE"));
    query("EXECUTE p", 10ms, completion("DELETE 2"));
    CHECK(counts_of(a_delete) == "calls 1, rows 2, errors 0, 15 ms");
    CHECK(counts_of("EXECUTE") == "none");
}

TEST_CASE_METHOD(statistics_fixture, "The statistics omit the text of a statement that is unparsed")
{
    query("DELEET 'secret'", 10ms, failure());
    CHECK(counts_of("secret") == "none");
    CHECK(counts_of("<unparsed statement>") == "calls 0, rows 0, errors 1, 10 ms");
}

TEST_CASE_METHOD(statistics_fixture, "A statement that loses its server is counted as an error")
{
    send(messages{}.query(a_delete));
    settle(10ms);
    server.hang_up();
    settle();
    CHECK(counts_of(a_delete) == "calls 0, rows 0, errors 1, 10 ms");
}

TEST_CASE("No statement is counted if query_stats_size is zero")
{
    statistics_fixture test{"query_stats_size = 0\n"};
    test.query(a_delete, 10ms, completion("DELETE 2"));
    CHECK(test.report().rows.empty());
}

}  // namespace pgtorii::core::statement_statistics_test
