#include "core/session/replies/replies.hpp"

#include "protocol/server_messages.hpp"
#include "test/unit/core/session/loop_fixture.hpp"

#include <catch2/catch.hpp>

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace pgtorii::core::stage_test::reply_handling_test {

namespace {

std::string text_of(const messages& all)
{
    return std::string{protocol::as_text(all.bytes())};
}

/// Returns the bytes of all messages that have arrived.
std::string bytes_received(peer& receiver)
{
    std::string all;
    for (auto next = receiver.receive({}); !next.empty(); next = receiver.receive({})) all += next;
    return all;
}

protocol::pg_error next_error(peer& receiver)
{
    const auto message = receiver.receive({});
    REQUIRE(message.starts_with('E'));
    const auto body = std::as_bytes(std::span{message}).subspan(protocol::frame_header::size);
    return protocol::read_error(body).to_error();
}

messages fatal_error(std::string_view sqlstate)
{
    return messages{}.error_response(protocol::fatal(sqlstate, "no"));
}

messages error_from(std::string_view routine, const std::string& sqlstate, char status = 'I')
{
    return messages{}
        .error_response({.sqlstate = sqlstate,
                         .message = "no",
                         .others = protocol::source_fields("file.c", "1", routine)})
        .ready_for_query(status);
}

void mark_primary_down(stage_fixture& stages)
{
    auto& cluster = stages.session.cluster();
    auto next = *cluster.view;
    ++next.epoch;
    next.nodes[primary_node].status = ha::node_status::down;
    cluster.publish(std::make_shared<const ha::cluster_view>(std::move(next)));
    stages.session.client.events.raise(event_view);
    stages.react();
}

/// Prepares `a_write` as "mine" in transaction pooling, and returns its name on the primary.
std::string prepare_shared(loop_fixture& loop)
{
    loop.session.client.mode = config::pool_mode::transaction;
    loop.play(loop.client, messages{}.parse("mine", a_write).sync());
    const auto parse = loop.primary.receive({});
    REQUIRE(parse.starts_with('P'));
    REQUIRE(loop.primary.received() == "S");
    loop.play(loop.primary, messages{}.parse_complete().ready_for_query('I'));
    REQUIRE(loop.client.received() == "1 Z(I)");
    return parse.c_str() + protocol::frame_header::size;
}

}  // namespace

TEST_CASE_METHOD(stage_fixture, "A FATAL error of the primary ends the session, except a shutdown")
{
    using enum request_outcome;
    const auto [sqlstate, expected, outcome] =
        GENERATE(table<std::string, std::string, request_outcome>({
            {"25P04", "E(25P04)", session_ended},
            {"53200", "E(53200)", session_ended},
            {"57P01", "E(08007) Z(I)", connection_lost},
            {"57P02", "E(08007) Z(I)", connection_lost},
        }));
    CAPTURE(sqlstate);
    relay(query(a_write));
    REQUIRE(primary.received() == "Q(DELETE FROM t)");
    send_from(primary, fatal_error(sqlstate));
    CHECK(primary.received().empty());
    disconnect(primary);
    auto end = start(end_request());
    if (outcome == connection_lost) mark_primary_down(*this);
    CHECK(result_of(end) == outcome);
    CHECK(client.received() == expected);
    CHECK(session.client.last_sqlstate() == expected.substr(2, 5));
}

TEST_CASE_METHOD(stage_fixture, "transaction_timeout on a standby ends the session")
{
    relay(query(a_read));
    send_from(standby, fatal_error("25P04"));
    disconnect(standby);
    CHECK(run(end_request()) == request_outcome::session_ended);
    CHECK(client.received() == "E(25P04)");
    CHECK(primary.received().empty());
}

TEST_CASE_METHOD(stage_fixture, "Another FATAL error of a standby is hidden by a retry of the read")
{
    const auto [sqlstate, goes_down] = GENERATE(table<std::string, bool>(
        {{"40001", false}, {"57P04", false}, {"57P01", true}, {"57P05", true}}));
    CAPTURE(sqlstate);
    relay(query(a_read));
    send_from(standby, fatal_error(sqlstate));
    disconnect(standby);
    if (goes_down) mark_standby_down();
    REQUIRE(primary.received() == "Q(SELECT 1)");
    send_from(primary, one_row("1"));
    CHECK(run(end_request()) == request_outcome::answered);
    CHECK(client.received() == "T D(1) C Z(I)");
}

TEST_CASE("After a row, an error that only a standby raises is reported as 40001")
{
    constexpr auto read_only = "PreventCommandIfReadOnly";
    constexpr auto refused = "A standby refused the statement with SQLSTATE 25006.";
    constexpr auto conflict = "The statement conflicted with recovery on a standby.";
    const auto [parameters, sqlstate, routine, expected, detail, next_node] =
        GENERATE_COPY(table<std::string, std::string, std::string, std::string, std::string, int>({
            {"", "25006", read_only, "40001", refused, primary_node},
            {"", "40P01", "DeadLockReport", "40001", conflict, standby_node},
            {"", "40001", "ProcessInterrupts", "40001", "", standby_node},
            {"", "40P01", "exec_stmt_raise", "40P01", "", standby_node},
            {"", "25006", "exec_stmt_raise", "25006", "", standby_node},
            {"", "22012", "int4div", "22012", "", standby_node},
            {"repair_memory_size = 0", "25006", read_only, "25006", "", standby_node},
            {"repair_bytes_max = 0", "25006", read_only, "25006", "", standby_node},
        }));
    const bool is_extended = GENERATE(false, true);
    CAPTURE(parameters, sqlstate, routine, is_extended);
    loop_fixture loop{parameters};
    const auto sent = is_extended ? parse_bind_execute(a_read).sync() : query(a_read);
    const std::string forwarded = is_extended ? "P B E S" : "Q(SELECT 1)";
    const std::string value = "1";
    loop.play(loop.client, sent);
    REQUIRE(loop.standby.received() == forwarded);
    loop.play(loop.standby, is_extended
                                ? messages{}.parse_complete().bind_complete().data_row({&value, 1})
                                : row(value));
    REQUIRE(loop.client.received() == (is_extended ? "1 2 D(1)" : "T D(1)"));

    loop.play(loop.standby, error_from(routine, sqlstate));
    const auto error = next_error(loop.client);
    CHECK(error.severity == "ERROR");
    CHECK(error.sqlstate == expected);
    CHECK(error.message == "no");
    CHECK(error.detail == detail);
    CHECK(loop.client.received() == "Z(I)");

    loop.play(loop.client, sent);
    CHECK(loop.primary.received() == (next_node == primary_node ? forwarded : ""));
    CHECK(loop.standby.received() == (next_node == standby_node ? forwarded : ""));
}

TEST_CASE("WHERE CURRENT OF a portal on a standby gets 40001, and the retry runs on the primary")
{
    const auto [parameters, message, expected] =
        GENERATE(table<std::string, std::string, std::string>({
            {"", R"(cursor "c" does not exist)", "40001"},
            {"", "Cursor »c« existiert nicht", "40001"},
            {"", R"(cursor "other" does not exist)", "34000"},
            {"repair_memory_size = 0", R"(cursor "c" does not exist)", "34000"},
        }));
    CAPTURE(parameters, message);
    loop_fixture loop{parameters};
    const auto open = messages{}.parse("", a_read).bind("c", "").sync();
    loop.begin_transaction();
    loop.play(loop.client, open);
    REQUIRE_THAT(loop.standby.received(), Catch::StartsWith("Q(BEGIN"));
    loop.play(loop.standby, completion_reply("BEGIN", 'T'));
    REQUIRE(loop.standby.received() == "P B S");
    loop.play(loop.standby, messages{}.parse_complete().bind_complete().ready_for_query('T'));
    REQUIRE(loop.client.received() == "1 2 Z(T)");

    loop.play(loop.client, query("DELETE FROM t WHERE CURRENT OF c"));
    REQUIRE(loop.primary.received() == "Q(DELETE FROM t WHERE CURRENT OF c)");
    loop.play(
        loop.primary,
        messages{}.error_response({.sqlstate = "34000", .message = message}).ready_for_query('E'));
    CHECK(loop.client.received() == "E(" + expected + ") Z(E)");

    loop.play(loop.client, query("ROLLBACK"));
    REQUIRE(loop.primary.received() == "Q(ROLLBACK)");
    loop.play(loop.primary, completion_reply("ROLLBACK"));
    REQUIRE(loop.standby.received() == "Q(ROLLBACK)");
    loop.play(loop.standby, completion_reply("ROLLBACK"));
    loop.play(loop.client, open);
    CHECK(loop.primary.received() == (expected == "40001" ? "P B S" : ""));
    CHECK(loop.standby.received() == (expected == "40001" ? "" : "P B S"));
}

TEST_CASE("An error about a shared statement has the client's name for it")
{
    loop_fixture loop;
    const auto shared_name = prepare_shared(loop);
    REQUIRE(shared_name != "mine");
    const auto error_about = [](const std::string& name) {
        return messages{}
            .error_response({.sqlstate = "08P01",
                             .message = "prepared statement \"" + name + "\" requires 1",
                             .hint = "a later field"})
            .ready_for_query('I');
    };
    const bool is_mentioned = GENERATE(true, false);
    loop.play(loop.client, messages{}.bind("", "mine").execute("").sync());
    REQUIRE(bytes_received(loop.primary) ==
            text_of(messages{}.bind("", shared_name).execute("").sync()));
    loop.play(loop.primary, error_about(is_mentioned ? shared_name : "other"));
    CHECK(bytes_received(loop.client) == text_of(error_about(is_mentioned ? "mine" : "other")));
}

TEST_CASE("A shared statement is prepared again after the server has found its result type changed")
{
    const auto [routine, expected] = GENERATE(table<std::string, std::string>(
        {{"RevalidateCachedQuery", "C P B E S"}, {"transformDeleteStmt", "B E S"}}));
    loop_fixture loop;
    prepare_shared(loop);
    const auto execute = messages{}.bind("", "mine").execute("").sync();
    loop.play(loop.client, execute);
    REQUIRE(loop.primary.received() == "B E S");
    loop.play(loop.primary, error_from(routine, "0A000"));
    CHECK(loop.client.received() == "E(0A000) Z(I)");
    loop.play(loop.client, execute);
    CHECK(loop.primary.received() == expected);
}

TEST_CASE_METHOD(stage_fixture, "A session's own notifications carry the process ID of its login")
{
    constexpr std::uint32_t of_client = 0x01020304;
    constexpr std::uint32_t of_server = 0x05060708;
    const auto [sender, shown] = GENERATE_COPY(table<std::uint32_t, std::uint32_t>(
        {{of_server, of_client}, {of_client, of_server}, {77, 77}}));
    const auto answer_from = [](std::uint32_t pid) {
        return messages{}
            .command_complete("DELETE 1")
            .notification_response(pid, "channel", "payload")
            .ready_for_query('I');
    };
    session.client.pid = of_client;
    auto& server = send(query(a_write));
    server.backend_pid = of_server;
    relay_from(server);
    send_from(primary, answer_from(sender));
    CHECK(bytes_received(client) == text_of(answer_from(shown)));
}

TEST_CASE_METHOD(stage_fixture, "Only the primary's report of a new application_name is forwarded")
{
    const bool is_primary = GENERATE(true, false);
    const std::string name = GENERATE("", "new");
    CAPTURE(is_primary, name);
    relay(query(is_primary ? a_write : a_read));
    send_from(is_primary ? primary : standby, messages{}
                                                  .command_complete("SELECT 0")
                                                  .parameter_status("application_name", name)
                                                  .ready_for_query('I'));
    CHECK(client.received() == (is_primary && !name.empty() ? "C S Z(I)" : "C Z(I)"));
    CHECK(session.client.application_name() == (is_primary ? name : ""));
    CHECK(relayed.server->application_name == name);
}

TEST_CASE_METHOD(stage_fixture,
                 "RESET restores the client's application_name, not that of a shared connection")
{
    const std::string sql = GENERATE("RESET application_name", "RESET ALL");
    const bool is_reported_at_once = GENERATE(false, true);  // as by PostgreSQL 13
    CAPTURE(sql, is_reported_at_once);
    const auto answer = [&](std::string_view tag, std::string_view name) {
        messages all;
        if (is_reported_at_once) all.parameter_status("application_name", name);
        all.command_complete(tag);
        if (!is_reported_at_once) all.parameter_status("application_name", name);
        return all.ready_for_query('I');
    };
    session.client.pool->shares_names = true;
    serve("SET application_name = 'changed'", answer("SET", "changed"));
    REQUIRE(session.client.application_name() == "changed");
    relay(query(sql));
    send_from(primary, answer("RESET", "of another client"));
    CHECK(bytes_received(client) == text_of(answer("RESET", "")));
    CHECK(session.client.application_name().empty());
}

TEST_CASE_METHOD(stage_fixture, "A reply that the request cannot have never reaches the client")
{
    const auto reply =
        GENERATE(as<messages>{}, messages{}.bind_complete(), messages{}.parse_complete(),
                 messages{}.authentication_ok(), messages{}.head('Z', 4));
    CAPTURE(text_of(reply).front());
    relay(query(a_write));
    send_from(primary, messages{reply}.raw(completion_reply("DELETE 1").bytes()));
    CHECK(run(end_request()) == request_outcome::connection_lost);
    CHECK(client.received() == "E(08007) Z(I)");
    CHECK(session.checkout.connections.empty());
}

}  // namespace pgtorii::core::stage_test::reply_handling_test
