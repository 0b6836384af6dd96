#include "core/session/parts/session_ids.hpp"

#include "core/session/request/process_id_rewrite.hpp"
#include "protocol/byte_reader.hpp"
#include "test/unit/core/session/session_fixture.hpp"

#include <catch2/catch.hpp>
#include <fmt/format.h>

#include <array>
#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::core::process_id_test {

using messages = protocol::message_buffer;
using texts = std::vector<std::string>;

constexpr std::string_view own_process = "pg_catalog.pg_backend_pid()";
constexpr std::string_view cancel_denied = "permission denied to cancel query";
constexpr std::string_view terminate_denied = "permission denied to terminate process";

/// Returns the expression that has `value`, and the column name and parameters of `old`.
std::string instead_of(std::string_view old, std::string_view value)
{
    return fmt::format(" CAST(CASE WHEN true THEN {} ELSE {} END AS integer)", value, old);
}

/// Returns PostgreSQL's rule for signaling a session of role "u", as SQL.
std::string permission(std::string_view denial, std::string_view first_branch = {})
{
    return fmt::format(
        "CAST(CASE{} WHEN EXISTS (SELECT FROM pg_catalog.pg_roles r WHERE CASE"
        " WHEN r.rolsuper THEN r.rolname OPERATOR(pg_catalog.=) CURRENT_USER"
        " ELSE r.rolname OPERATOR(pg_catalog.=) pg_catalog.convert_from("
        "pg_catalog.decode('75', 'hex'), pg_catalog.getdatabaseencoding())::pg_catalog.name"
        " AND (pg_catalog.pg_has_role(r.oid, 'USAGE')"
        " OR pg_catalog.pg_has_role('pg_signal_backend', 'USAGE')) END)"
        " THEN 'true' ELSE 'pgtorii: {}' END AS boolean)",
        first_branch, denial);
}

/// Returns the expression that replaces a call of pg_cancel_backend() or pg_terminate_backend().
std::string checked_call(bool terminates, std::string_view id, std::string_view arguments,
                         std::string_view value = "true")
{
    return fmt::format(
        " CAST(CASE WHEN {0} THEN {1} WHEN {2}{3} THEN false ELSE {2}{4} END AS boolean)",
        permission(terminates ? terminate_denied : cancel_denied), value,
        terminates ? "pg_catalog.pg_terminate_backend" : "pg_catalog.pg_cancel_backend", id,
        arguments);
}

/// Session 100 runs its statements on node 0. Session 200 has process 20 there and process 21 on
/// node 1. Session 300 has no connection.
struct rewrite_fixture {
    rewrite_fixture()
    {
        const auto add = [this](std::uint32_t id, std::map<int, std::uint32_t> processes) {
            const session_process session{
                .key = {}, .id = id, .role = "u", .backend_pids = processes};
            arguments.sessions[id] = session;
            for (const auto& [node, process] : processes) arguments.sessions[process] = session;
        };
        add(100, {{0, 10}});
        add(200, {{0, 20}, {1, 21}});
        add(300, {});
    }
    rewritten_statement rewrite(std::string_view sql) const
    {
        return rewrite_process_ids(sql, routing::find_process_ids(sql), arguments, options);
    }

    process_arguments arguments;
    rewrite_options options{.own_id = 100, .node = 0};
};

TEST_CASE_METHOD(rewrite_fixture, "A statement that names no usable session ID is not rewritten")
{
    arguments.parameters = {200, std::nullopt};
    const std::string sql = GENERATE(
        "SELECT pg_backend_pid()", "SELECT pg_cancel_backend(999)", "SELECT pg_cancel_backend($0)",
        "SELECT pg_cancel_backend($2)", "SELECT pg_cancel_backend($3)",
        "SELECT pg_terminate_backend($1, $2)", "SELECT * FROM pg_locks WHERE pid = 999",
        "SELECT * FROM pg_locks WHERE pid = 21", "SELECT * FROM pg_locks WHERE pid = 300",
        "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE pid = 20",
        // The process could serve another client when the server signals it.
        "SELECT count(pg_cancel_backend(pid)) FROM pg_stat_activity WHERE pid = 200");
    const auto result = rewrite(sql);
    CHECK(result.sql == sql);
    CHECK(result.signals.empty());
}

TEST_CASE_METHOD(rewrite_fixture, "A session ID is replaced by the ID of its server process")
{
    arguments.parameters = {999, 200};
    const auto [head, operand, tail, process] =
        GENERATE(table<std::string, std::string, std::string, std::string_view>({
            {"SELECT * FROM pg_locks WHERE pid = ", "200", " AND granted", "20"},
            {"SELECT * FROM pg_locks WHERE pid = ", "$2::int", "", "20"},
            {"SELECT pg_blocking_pids(", "200", ")", "20"},
            {"SELECT count(pg_cancel_backend(pid)) FROM pg_stat_activity WHERE pid <> ", "200", "",
             "20"},
            {"SELECT * FROM pg_locks WHERE pid = ", "100", "", own_process},
            {"SELECT pg_cancel_backend(", "100", ")", own_process},
            {"SELECT pg_terminate_backend(", "10", ")", own_process},
        }));
    const auto result = rewrite(head + operand + tail);
    CHECK(result.sql == head + instead_of(operand, process) + tail);
    CHECK(result.signals.empty());
}

TEST_CASE_METHOD(rewrite_fixture, "Several process IDs in one statement are replaced in place")
{
    options.node = 1;
    options.replaces_own_id = true;
    CHECK(rewrite("SELECT pg_blocking_pids(200), pg_backend_pid() AS me").sql ==
          "SELECT pg_blocking_pids(" + instead_of("200", "21") + "), " +
              instead_of("pg_backend_pid()", "100") + " AS me");
}

TEST_CASE_METHOD(rewrite_fixture, "A signal to another session becomes a privilege check")
{
    arguments.parameters = {200, 70};
    const auto [terminates, given, id, timeout] =
        GENERATE(table<bool, std::string, std::string, int>({
            {false, "(200)", "(200)", 0},
            {false, "(20)", "(200)", 0},
            {true, "($1)", "(200)", 0},
            {true, "(200, 0)", "(200)", 0},
            {true, "(200, 1)", "(200, 1)", 1},
            {true, "($1, $2)", "(200, 70)", 70},
        }));
    const auto result =
        rewrite(fmt::format("SELECT pg_{}_backend{}", terminates ? "terminate" : "cancel", given));
    CHECK(result.sql == "SELECT " + checked_call(terminates, id, given));
    REQUIRE(result.signals.size() == 1);
    const auto& signal = result.signals.front();
    CHECK(signal.target.id == 200);
    CHECK(signal.terminates == terminates);
    CHECK(signal.timeout.count() == timeout);
    CHECK(signal.check == "SELECT" + checked_call(terminates, id, id));
    CHECK_FALSE(signal.is_confirmed_by_warning);
}

TEST_CASE_METHOD(rewrite_fixture, "The privilege check of a signal has the role in hexadecimal")
{
    arguments.sessions[200].role = "'\t\xc3\xa9";
    CHECK_THAT(rewrite("SELECT pg_cancel_backend(200)").sql,
               Catch::Contains("decode('2709c3a9', 'hex')"));
}

TEST_CASE_METHOD(rewrite_fixture, "A signal to a standby's process checks for an ambiguous ID")
{
    CHECK_THAT(rewrite("SELECT pg_cancel_backend(21)").sql,
               Catch::Contains(permission(
                   cancel_denied, " WHEN EXISTS (SELECT FROM pg_catalog.pg_stat_get_activity(21))"
                                  " THEN 'pgtorii: process ID is ambiguous'")));
}

TEST_CASE_METHOD(rewrite_fixture, "A signal from pg_stat_activity selects a row for the session")
{
    const auto [id, active_node, condition, process] =
        GENERATE(table<std::uint32_t, int, std::string, std::string_view>({
            {200, -1, "", "20"},
            {200, 0, " AND state = 'active'", "20"},
            {200, 1, "", own_process},
            {200, 1, " AND state = 'idle'", "0"},
            {300, -1, "", own_process},
            {300, -1, " AND state = 'idle'", "0"},
        }));
    arguments.sessions[id].active_node = active_node;
    const auto result = rewrite(fmt::format(
        "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE pid = {}{}", id, condition));
    CHECK(result.sql == "SELECT " + checked_call(false, fmt::format("({})", id), "(pid)") +
                            " FROM pg_stat_activity WHERE pid = " +
                            instead_of(std::to_string(id), process) + condition);
    REQUIRE(result.signals.size() == 1);
    CHECK(result.signals.front().target.id == id);
}

TEST_CASE_METHOD(rewrite_fixture, "Only a sole signal call is confirmed by the server's warning")
{
    options.has_successor = true;
    SECTION("a Query loses its arguments, and a Bind keeps its parameters")
    {
        const bool is_bound = GENERATE(false, true);
        if (is_bound) arguments.parameters = {20};
        const auto result =
            rewrite(is_bound ? "SELECT pg_cancel_backend($1)" : "SELECT pg_cancel_backend(20)");
        CHECK(result.sql == "SELECT " + checked_call(false, "(200)", is_bound ? "($1)" : "(200)",
                                                     "NOT pg_catalog.pg_cancel_backend(200)"));
        CHECK(result.signals.at(0).is_confirmed_by_warning);
        CHECK(result.signals.at(0).check == "SELECT" + checked_call(false, "(200)", "(200)"));
    }
    SECTION("the statement has more than the call")
    {
        const std::string rest =
            GENERATE(", f()", " FROM t", ", pg_backend_pid()", ", pg_cancel_backend(300)");
        const auto result = rewrite("SELECT pg_cancel_backend(20)" + rest);
        CHECK_THAT(result.sql, Catch::StartsWith("SELECT " + checked_call(false, "(200)", "(20)")));
        CHECK_FALSE(result.signals.at(0).is_confirmed_by_warning);
    }
}

TEST_CASE("The failed cast of a privilege check stands for the error of a refused signal")
{
    const auto [text, sqlstate] = GENERATE(table<std::string_view, std::string_view>({
        {cancel_denied, "42501"},
        {terminate_denied, "42501"},
        {"process ID is ambiguous", "55000"},
    }));
    const auto error =
        signal_refusal(fmt::format("invalid input syntax for type boolean: \"pgtorii: {}\"", text));
    REQUIRE(error);
    CHECK(error->sqlstate == sqlstate);
    CHECK(error->message == text);
    CHECK_FALSE(signal_refusal(fmt::format("invalid input syntax for type boolean: \"{}\"", text)));
}

/// Two whole sessions on the test's thread, and one server connection with process ID 20.
class signal_fixture : virtual_clock, worker_fixture {
public:
    explicit signal_fixture(const std::string& parameters = "pool_mode = transaction")
        : worker_fixture(
              settings_without_failover_hold("pin_unknown_functions = trust\n" + parameters), 1)
    {
        auto made = links_.make(pool_, 0);
        REQUIRE_FALSE(made->transport.open(source_, server.connect(), events_, 1, 2));
        made->residue.remove(residue::unfinished_login);
        made->isolation = connection_isolation::read_committed;
        made->backend_pid = 20;
        links_.put(std::move(made), clock::now());
        sender_id = log_in(sender);
        target_id = log_in(target);
    }
    ~signal_fixture()
    {
        for (auto* const each : {&sender, &target, &server}) each->hang_up();
        react();
    }

    void send_from(peer& from, const messages& outgoing)
    {
        from.send(outgoing);
        react();
    }
    /// Returns the sender's replies. Its ReadyForQuery waits until a poll finds that the signal has
    /// taken effect.
    std::string answer()
    {
        advance(std::chrono::milliseconds{100});
        react();
        return sender.received();
    }
    /// Takes the server's input, and returns the text of each Query and Parse. Puts the replies for
    /// its success into `success`.
    texts statements(std::string_view tag = "SELECT 1")
    {
        texts found;
        success.clear();
        for (auto next = server.receive({}); !next.empty(); next = server.receive({})) {
            const char* const body = next.c_str() + protocol::frame_header::size;
            const char type = next.front();
            if (type == 'Q') found.emplace_back(body);
            if (type == 'P') found.emplace_back(body + std::string_view{body}.size() + 1);
            if (type == 'P') success.parse_complete();
            if (type == 'B') success.bind_complete();
            if (type == 'C') success.close_complete();
            if (type == 'Q' || type == 'E') success.command_complete(tag);
            if (type == 'Q' || type == 'S') success.ready_for_query('I');
        }
        return found;
    }
    std::string target_call(bool terminates) const
    {
        return fmt::format("SELECT pg_{}_backend({})", terminates ? "terminate" : "cancel",
                           target_id);
    }
    std::string target_argument() const { return fmt::format("({})", target_id); }
    std::uint32_t session_of(std::uint32_t process) const
    {
        const auto found = cancels_.find_session(process);
        return found ? found->id : 0;
    }

    peer sender;
    peer target;
    peer server;
    std::uint32_t sender_id = 0;
    std::uint32_t target_id = 0;
    messages success;

private:
    /// Runs more turns of the loop than any exchange between the sessions needs.
    void react()
    {
        for (int i = 0; i < 20; ++i) loop_.poll_at(clock::now());
    }
    std::uint32_t log_in(peer& client)
    {
        ++worker_.session_count;
        worker_.adopt(client.connect(), "[local]", 0);
        send_from(client, messages{}.startup_message("u", "d", {}));
        REQUIRE(client.receive({}).starts_with('R'));
        const auto key = client.receive({});
        REQUIRE(key.starts_with('K'));
        REQUIRE(client.received() == "Z(I)");
        return protocol::byte_reader{
            protocol::as_byte_span(key).subspan(protocol::frame_header::size)}
            .uint32();
    }
};

TEST_CASE("pg_backend_pid() returns the ID that backend_pid_source selects")
{
    const auto [mode, source, rest, is_session_id, is_alias] =
        GENERATE(table<std::string, std::string, std::string, bool, bool>({
            {"transaction", "auto", "", true, false},
            {"transaction", "auto", ", 1", false, false},
            {"transaction", "server", "", false, false},
            {"transaction", "session", ", 1", true, false},
            {"session", "auto", "", false, true},
            {"session", "session", "", true, false},
        }));
    CAPTURE(mode, source, rest);
    signal_fixture test{fmt::format("pool_mode = {}\nbackend_pid_source = {}", mode, source)};
    const std::string call = "pg_backend_pid()";
    test.send_from(test.sender, messages{}.query("SELECT " + call + rest));
    const auto expected = is_session_id ? instead_of(call, std::to_string(test.sender_id)) : call;
    CHECK(test.statements() == texts{"SELECT " + expected + rest});
    CHECK(test.session_of(20) == (is_alias ? test.sender_id : 0));
}

TEST_CASE_METHOD(signal_fixture, "The other statements of a Query with process IDs keep their text")
{
    send_from(sender, messages{}.query("SELECT 1;SELECT pg_backend_pid();SELECT 2;SELECT "
                                       "pg_backend_pid();SELECT 3"));
    CHECK(statements() ==
          texts{fmt::format("SELECT 1;SELECT {0};SELECT 2;SELECT {0};SELECT 3",
                            instead_of("pg_backend_pid()", std::to_string(sender_id)))});
}

TEST_CASE_METHOD(signal_fixture, "A Query that a server might split differently signals no session")
{
    const auto sql = "SELECT 'a\\';" + target_call(true);
    send_from(sender, messages{}.query(sql));
    CHECK(statements() == texts{sql});
    send_from(server, messages{}.command_complete("SELECT 1").raw(success.bytes()));
    CHECK(target.received().empty());
}

TEST_CASE_METHOD(signal_fixture, "A session is terminated only after the check has returned a row")
{
    send_from(sender, messages{}.query(target_call(true)));
    CHECK(statements() ==
          texts{"SELECT " + checked_call(true, target_argument(), target_argument())});
    CHECK(target.received().empty());
    SECTION("a row")
    {
        send_from(server, success);
        CHECK(target.received() == "E(57P01)");
        CHECK(answer() == "C Z(I)");
    }
    SECTION("no row")
    {
        send_from(server, messages{}.command_complete("SELECT 0").ready_for_query('I'));
        CHECK(target.received().empty());
        CHECK(answer() == "C Z(I)");
    }
    SECTION("a refusal")
    {
        const protocol::pg_error cast{.sqlstate = "22P02",
                                      .message = fmt::format("\"pgtorii: {}\"", terminate_denied)};
        send_from(server, messages{}.error_response(cast).ready_for_query('I'));
        CHECK(target.received().empty());
        CHECK(answer() == "E(42501) Z(I)");
    }
}

TEST_CASE_METHOD(signal_fixture, "pg_cancel_backend() cancels a session's wait for a connection")
{
    send_from(sender, messages{}.query(target_call(false)));
    REQUIRE(statements().size() == 1);
    send_from(target, messages{}.query("SELECT 1"));
    CHECK(target.received().empty());
    send_from(server, messages{}.command_complete("SELECT 1"));
    CHECK(target.received() == "E(57014) Z(I)");
    send_from(server, messages{}.ready_for_query('I'));
    CHECK(answer() == "C Z(I)");
}

TEST_CASE_METHOD(signal_fixture, "Only the warning of the call itself sends a signal early")
{
    using namespace std::string_literals;
    const auto [successor, fields, is_confirmation] =
        GENERATE(table<std::string, std::string, bool>({
            {";SELECT 1", "Rpg_signal_backend\0"s, true},
            {";SELECT 1", "Rexec_stmt_raise\0"s, false},
            {";SELECT 1", "WSQL function \"f\"\0Rpg_signal_backend\0"s, false},
            {"", "Rpg_signal_backend\0"s, false},
        }));
    send_from(sender, messages{}.query(target_call(true) + successor));
    REQUIRE(statements().size() == 1);
    send_from(server, messages{}.notice_response({.severity = "WARNING",
                                                  .sqlstate = "01000",
                                                  .message = "not a backend process",
                                                  .others = fields}));
    CHECK(target.received() == (is_confirmation ? "E(57P01)" : ""));
    send_from(
        server,
        messages{}.error_response({.sqlstate = "57014", .message = "no"}).ready_for_query('I'));
    CHECK(answer() == (is_confirmation ? "E(57014) Z(I)" : "N E(57014) Z(I)"));
}

TEST_CASE_METHOD(signal_fixture, "A Bind names a session by a text or binary integer")
{
    const auto big_endian = [](std::uint64_t value, int size) {
        std::string bytes;
        while (size-- > 0) bytes.push_back(static_cast<char>(value >> (8 * size)));
        return bytes;
    };
    const auto [size, high_bits, names_target] = GENERATE(table<int, std::uint64_t, bool>({
        {0, 0, true},  // text
        {4, 0, true},
        {8, 0, true},
        {5, 0, false},
        {8, 1, false},
        {8, 0xffff'ffff, false},
    }));
    CAPTURE(size, high_bits);
    const auto value =
        size == 0 ? std::to_string(target_id) : big_endian(high_bits << 32U | target_id, size);
    // The unnamed portal and statement, one format code, one parameter, and no result formats.
    const auto bind = big_endian(0, 2) + big_endian(1, 2) + big_endian(size == 0 ? 0 : 1, 2) +
                      big_endian(1, 2) + big_endian(value.size(), 4) + value + big_endian(0, 2);
    const std::string sql = "SELECT pg_terminate_backend($1)";
    const std::array types{size == 8 ? 20U : 23U};  // bigint or integer
    send_from(sender, messages{}
                          .parse("", sql, types)
                          .head('B', static_cast<std::uint32_t>(4 + bind.size()))
                          .raw(protocol::as_byte_span(bind))
                          .execute("")
                          .sync());
    const auto id = target_argument();
    CHECK(statements() == (names_target ? texts{sql, "SELECT " + checked_call(true, id, "($1)"),
                                                "SELECT" + checked_call(true, id, id)}
                                        : texts{sql}));
    CHECK(target.received().empty());
    send_from(server, success);
    CHECK(target.received() == (names_target ? "E(57P01)" : ""));
    CHECK(answer() == "1 2 C Z(I)");
}

TEST_CASE_METHOD(signal_fixture, "A portal that precedes another is confirmed by the warning")
{
    send_from(sender, messages{}
                          .parse("", target_call(true))
                          .bind("", "")
                          .execute("")
                          .parse("", "DELETE FROM t")
                          .bind("", "")
                          .execute("")
                          .sync());
    const auto id = target_argument();
    CHECK(statements().at(1) ==
          "SELECT " + checked_call(true, id, id, "NOT pg_catalog.pg_terminate_backend" + id));
}

}  // namespace pgtorii::core::process_id_test
