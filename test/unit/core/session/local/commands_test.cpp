#include "core/session/local/local.hpp"

#include "test/unit/core/session/session_fixture.hpp"

#include <catch2/catch.hpp>
#include <fmt/format.h>

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::core::command_test {

using messages = protocol::message_buffer;

constexpr std::string_view show = "SHOW POOL_NODES";
constexpr std::string_view change = "PGPOOL SET log_statement TO off";

/// Stands for the admin module. SHOW returns the rows "a", "b" and "c", but SHOW POOL_VERSION
/// fails.
struct recording_commands final : local_commands {
    census_scope census_for(const routing::statement_facts& statement) const override
    {
        return statement.name == "pool_processes" ? census_scope::sessions : census_scope::none;
    }
    std::optional<protocol::pg_error> answer(const question& asked, messages& out) const override
    {
        if (asked.statement.name == "pool_version")
            return protocol::pg_error{.sqlstate = "42704", .message = "no"};
        if (asked.everybody) {
            runs.push_back(fmt::format("{}: {}@{}, node {}, {} sessions{}", asked.statement.name,
                                       asked.user, asked.database, asked.balanced_node,
                                       asked.everybody->sessions.size(),
                                       asked.is_superuser ? ", superuser" : ""));
        }
        if (asked.statement.kind == routing::statement_kind::pgpool_set) {
            ++change_count;
            out.command_complete("SET");
            return std::nullopt;
        }
        out.row_description({"name"});
        for (const std::string value : {"a", "b", "c"}) out.data_row(std::span{&value, 1});
        out.command_complete("SELECT 3");
        return std::nullopt;
    }

    mutable std::vector<std::string> runs;  ///< Omits the calls that only describe a command.
    mutable int change_count = 0;
};

/// A whole session on the test's thread, with one server. It has a worker_context of its own,
/// because that of worker_fixture refuses all commands.
class command_fixture : virtual_clock, worker_fixture {
public:
    command_fixture()
        : worker_fixture(settings_without_failover_hold("pin_unknown_functions = trust"), 1)
    {
        command_cluster_.emplace(command_worker_, links_, shared_, view_);
        add_idle_connection(server, 0);
        ++command_worker_.session_count;
        command_worker_.adopt(client.connect(), "[local]", 0);
        REQUIRE(ask(messages{}.startup_message("u", "d", {})) == "R K Z(I)");
    }
    ~command_fixture()
    {
        client.hang_up();
        server.hang_up();
        react();
    }

    void send_from(peer& sender, const messages& outgoing)
    {
        sender.send(outgoing);
        react();
    }
    /// Sends a client's messages, and returns the replies that need no server.
    std::string ask(const messages& request)
    {
        send_from(client, request);
        return client.received();
    }
    /// Runs a transaction command on the server.
    void serve(std::string_view command, char status)
    {
        send_from(client, messages{}.query(command));
        REQUIRE(server.received() == fmt::format("Q({})", command));
        send_from(server, messages{}.command_complete(command).ready_for_query(status));
        REQUIRE(client.received() == fmt::format("C Z({})", status));
    }
    void prepare(std::string_view sql)
    {
        REQUIRE(ask(messages{}.parse("s", sql).sync()) == "1 Z(I)");
    }

    recording_commands commands;
    peer client;
    peer server;

private:
    /// A session yields after each message of a command, so a request needs many turns of the loop.
    void react()
    {
        for (int i = 0; i < 100; ++i) loop_.poll_at(clock::now());
    }

    process_services command_services_{
        .make_session = make_client_session,
        .cancels = cancels_,
        .figures = figures_,
        .commands = commands,
        .run_on =
            [this](int, std::function<void(worker_context&)> work) {
                loop_.post([this, work = std::move(work)] { work(command_worker_); });
            },
        .calculations = side_threads_,
        .look_ups = side_threads_,
        .names = side_threads_,
        .analyses = side_threads_,
        .worker_count = 1,
        .descriptor_count_max = 1'000,
        .ask_console = services_.ask_console};
    std::optional<cluster_context> command_cluster_;  // outlives the session
    worker_context command_worker_{
        loop_, command_services_, settings_, std::make_shared<const login_rules>(), {}};
};

TEST_CASE_METHOD(command_fixture, "A command of pgtorii follows the extended protocol")
{
    static constexpr std::array<std::optional<std::string_view>, 1> one_value{"1"};
    static constexpr std::array<std::uint32_t, 1> one_type{23};
    const auto parsed = [](std::string_view sql) { return messages{}.parse("s", sql); };
    const auto bound = [&](std::string_view sql) { return parsed(sql).bind("p", "s"); };
    const std::vector<std::pair<messages, std::string>> cases{
        {bound(show).describe_portal("p").execute("p"), "1 2 T D(a) D(b) D(c) C"},
        {bound(show).execute("p", 2).execute("p", 2).execute("p"), "1 2 D(a) D(b) s D(c) C C"},
        {bound(show).flush().execute("p", 1), "1 2 D(a) s"},
        {parsed(show).describe_statement("s"), "1 t T"},
        {parsed("PGPOOL SHOW port").describe_statement("s"), "1 t T"},
        {parsed("EXPLAIN (ROUTE) SELECT 1").describe_statement("s"), "1 t T"},
        {parsed(change).describe_statement("s"), "1 t n"},
        {bound(change).describe_portal("p").execute("p"), "1 2 n C"},
        {bound(change).execute("p").execute("p"), "1 2 C E(55000)"},
        {parsed(show).parse("s", show), "1 E(42P05)"},
        {parsed(show).close_statement("s").parse("s", show), "1 3 1"},
        {messages{}.parse("", show).parse("", change).describe_statement(""), "1 1 t n"},
        {bound(show).bind("p", "s"), "1 2 E(42P03)"},
        {bound(show).close_portal("p").bind("p", "s"), "1 2 3 2"},
        {parsed(show).bind("", "s").execute("", 1).bind("", "s").execute("", 1),
         "1 2 D(a) s 2 D(a) s"},
        {parsed(show).bind("p", "s", one_value).execute("p"), "1 E(08P01)"},
        {messages{}.parse("s", show, one_type).bind("p", "s"), "1 E(08P01)"},
        {messages{}.parse("s", show, one_type).bind("p", "s", one_value), "1 2"},
        {parsed("EXPLAIN (ROUTE) SELECT $1").bind("p", "s", one_value), "1 2"},
        {parsed("SHOW POOL_NODES;;"), "1"},
        {parsed(";SHOW POOL_NODES"), "1"},
        {parsed("EXPLAIN (ROUTE) SELECT 1; SELECT 2"), "E(42601)"},
        {bound("SHOW POOL_VERSION").execute("p"), "E(42704)"},
    };
    const auto index = GENERATE_REF(range(std::size_t{0}, cases.size()));
    CAPTURE(index);
    const auto& [request, replies] = cases[index];
    CHECK(ask(messages{request}.sync()) == replies + " Z(I)");
    CHECK(server.received().empty());
}

TEST_CASE_METHOD(command_fixture,
                 "A command's parameters of unspecified type are described as text")
{
    constexpr std::array<std::uint32_t, 2> declared{0, 23};
    constexpr std::array<std::uint32_t, 2> described{25, 23};
    REQUIRE(ask(messages{}.parse("s", show, declared).sync()) == "1 Z(I)");
    send_from(client, messages{}.describe_statement("s").sync());
    CHECK(client.receive({}) ==
          protocol::as_text(messages{}.parameter_description(described).bytes()));
}

TEST_CASE_METHOD(command_fixture, "A command's Bind is refused if its result format is invalid")
{
    using namespace std::string_view_literals;
    prepare(show);
    const auto body = "\0s\0\0\0\0\0\0\1\0\2"sv;  // no parameters, and result format 2
    CHECK(ask(messages{}
                  .head('B', static_cast<std::uint32_t>(4 + body.size()))
                  .raw(protocol::as_byte_span(body))
                  .sync()) == "E(22023) Z(I)");
}

TEST_CASE_METHOD(command_fixture, "PGPOOL SET takes effect at Execute, and not before")
{
    CHECK(ask(messages{}.parse("", change).describe_statement("").bind("", "").flush()) ==
          "1 t n 2");
    CHECK(commands.change_count == 0);
    CHECK(ask(messages{}.execute("").sync()) == "C Z(I)");
    CHECK(commands.change_count == 1);
}

TEST_CASE_METHOD(command_fixture, "A command runs once, and is told who asks and what it needs")
{
    const auto [sql, run] = GENERATE(table<std::string_view, std::string>({
        {show, "pool_nodes: u@d, node 0, 0 sessions"},
        {"SHOW POOL_PROCESSES", "pool_processes: u@d, node 0, 1 sessions"},
    }));
    SECTION("a Query")
    {
        CHECK(ask(messages{}.query(sql)) == "T D(a) D(b) D(c) C Z(I)");
    }
    SECTION("a portal that is fetched in parts")
    {
        CHECK(ask(messages{}.parse("", sql).bind("", "").execute("", 1).execute("").sync()) ==
              "1 2 D(a) s D(b) D(c) C Z(I)");
    }
    CHECK(commands.runs == std::vector{run});
}

TEST_CASE_METHOD(command_fixture, "A command's portal ends with a request that needed no server")
{
    prepare(show);
    const auto request = messages{}.bind("p", "s").execute("p", 1);
    SECTION("after its success")
    {
        CHECK(ask(messages{request}.sync()) == "2 D(a) s Z(I)");
    }
    SECTION("after an error")
    {
        CHECK(ask(messages{request}.parse("s", show).sync()) == "2 D(a) s E(42P05) Z(I)");
    }
    CHECK(ask(messages{request}.sync()) == "2 D(a) s Z(I)");
    CHECK(server.received().empty());
}

TEST_CASE_METHOD(command_fixture, "A command's portal lasts until its transaction block ends")
{
    prepare(show);
    serve("BEGIN", 'T');
    CHECK(ask(messages{}.bind("p", "s").execute("p", 1).sync()) == "2 D(a) s Z(T)");
    CHECK(ask(messages{}.execute("p", 1).sync()) == "D(b) s Z(T)");
    serve("COMMIT", 'I');
    CHECK(ask(messages{}.bind("p", "s").execute("p", 1).sync()) == "2 D(a) s Z(I)");
}

TEST_CASE_METHOD(command_fixture, "A session can have 16 named portals for commands")
{
    prepare(show);
    for (int i = 0; i < 16; ++i)
        REQUIRE(ask(messages{}.bind(std::to_string(i), "s").flush()) == "2");
    CHECK(ask(messages{}.bind("", "s").flush()) == "2");
    CHECK(ask(messages{}.close_portal("0").bind("16", "s").flush()) == "3 2");
    CHECK(ask(messages{}.bind("17", "s").sync()) == "E(54000) Z(I)");
}

TEST_CASE_METHOD(command_fixture, "A command's error aborts the transaction block on the server")
{
    prepare(show);
    serve("BEGIN", 'T');
    auto replies = ask(messages{}.parse("s", show).sync());
    REQUIRE_THAT(server.received(), Catch::StartsWith("Q(ROLLBACK TO"));
    send_from(
        server,
        messages{}.error_response({.sqlstate = "3B001", .message = "no"}).ready_for_query('E'));
    replies += (replies.empty() ? "" : " ") + client.received();
    CHECK(replies == "E(42P05) Z(E)");
    CHECK(ask(messages{}.parse("", show).sync()) == "E(25P02) Z(E)");
    CHECK(ask(messages{}.bind("", "s").execute("").sync()) == "E(25P02) Z(E)");
    CHECK(commands.runs.empty());
}

TEST_CASE_METHOD(command_fixture, "A command is answered after the server's earlier replies")
{
    auto request = messages{}.parse("", "DELETE FROM t").bind("", "").execute("");
    const bool is_query = GENERATE(false, true);
    if (is_query)
        request.query(show);
    else
        request.parse("", show).bind("", "").describe_portal("").execute("").sync();
    CHECK(ask(request).empty());
    CHECK(server.received() == "P B E H");
    CHECK(commands.runs.empty());
    send_from(server, messages{}.parse_complete().bind_complete().command_complete("DELETE 1"));
    CHECK(server.received() == "S");
    send_from(server, messages{}.ready_for_query('I'));
    CHECK(client.received() ==
          fmt::format("1 2 C {}T D(a) D(b) D(c) C Z(I)", is_query ? "" : "1 2 "));
}

TEST_CASE_METHOD(command_fixture,
                 "A command's error rolls back the earlier statements of its request")
{
    auto request = messages{}.parse("", "DELETE FROM t").bind("", "").execute("");
    CHECK(ask(request.parse("", "SHOW POOL_VERSION").bind("", "").execute("").sync()).empty());
    CHECK(server.received() == "P B E H");
    send_from(server, messages{}.parse_complete().bind_complete().command_complete("DELETE 1"));
    // A Parse that must fail comes before the Sync, which would commit.
    CHECK(server.received() == "C P C H");
    send_from(server,
              messages{}.close_complete().error_response({.sqlstate = "42601", .message = "no"}));
    CHECK(server.received() == "S");
    send_from(server, messages{}.ready_for_query('I'));
    CHECK(client.received() == "1 2 C E(42704) Z(I)");
}

TEST_CASE_METHOD(command_fixture,
                 "The rest of a failed request is skipped after its connection is lost")
{
    CHECK(ask(messages{}.parse("", "DELETE FROM nowhere").flush()).empty());
    send_from(server, messages{}.error_response({.sqlstate = "42P01", .message = "no"}));
    CHECK(client.received() == "E(42P01)");
    server.hang_up();
    CHECK(ask({}).empty());
    CHECK(ask(messages{}.parse("", change).bind("", "").execute("").sync()) == "Z(I)");
    CHECK(commands.change_count == 0);
}

TEST_CASE_METHOD(command_fixture, "DEALLOCATE of a command's statement needs no server")
{
    prepare(show);
    CHECK(ask(messages{}.query("DEALLOCATE s")) == "C Z(I)");
    prepare(change);
    CHECK(server.received().empty());
}

}  // namespace pgtorii::core::command_test
