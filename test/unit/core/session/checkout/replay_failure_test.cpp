#include "core/session/checkout/check_out.hpp"

#include "core/session/client_session.hpp"
#include "protocol/server_messages.hpp"
#include "test/unit/core/session/stage_fixture.hpp"

#include <catch2/catch.hpp>

#include <array>
#include <chrono>
#include <initializer_list>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace pgtorii::core::stage_test::replay_failure_test {

namespace {

/// A session that has to continue on other connections to its only server. The pool has room for
/// several, and hands out the one that was added last.
class replay_fixture : worker_fixture {
public:
    replay_fixture()
        : worker_fixture(settings_without_failover_hold("pin_unknown_functions = trust"), 1, 4)
    {
        offer(primary);
        session.take_work();
        session.checkout.select_cluster(*cluster_);
        session.client.join(pool_, {});
        session.client.begin_statistics();
        session.client.is_logged_in = session.client.is_served = true;
    }

    void offer(peer& server) { add_idle_connection(server, primary_node); }
    /// Sends messages, and runs the session until it waits. The session must not end.
    void play(peer& sender, const messages& sent)
    {
        sender.send(sent);
        loop_.poll();
        while (!current_ || current_.is_done()) {
            if (current_) REQUIRE(current_.take());
            bool is_over = false;
            take_events(session, event_client_in);
            current_ = begin_work(session, is_over);
            REQUIRE_FALSE(is_over);
            if (!current_) return;
            current_.start();
            loop_.poll();
        }
    }
    void serve(const std::string& sql, const messages& answer)
    {
        play(client, query(sql));
        REQUIRE(primary.received() == "Q(" + sql + ")");
        play(primary, answer);
        REQUIRE(client.received() == "C Z(I)");
    }
    /// Closes the connection, and ends the session's wait for the health check.
    void disconnect(peer& lost)
    {
        lost.hang_up();
        loop_.poll();
        loop_.deadlines().expire(loop_.now() + std::chrono::seconds{1});
        loop_.poll();
    }
    /// Closes the session's connection while it is idle. The session gets `primary` next, and then
    /// `spare`.
    void replace_connection()
    {
        disconnect(primary);
        take_events(session, event_server_in);
        REQUIRE(handle_idle_events(session));
        REQUIRE(session.checkout.connections.empty());
        offer(spare);
        offer(primary);
    }
    /// Answers each Query on `primary`, with an error if it contains `refused`.
    void refuse(std::string_view refused, const std::string& sqlstate)
    {
        for (auto next = primary.receive({}); next.starts_with('Q'); next = primary.receive({}))
            play(primary,
                 next.contains(refused) ? error_and_ready(sqlstate) : completion_reply("RESET"));
    }
    /// Lets each Query on `spare` succeed. Returns what has arrived there, as peer::received()
    /// does.
    std::string accept_on_spare()
    {
        std::string all;
        for (auto next = spare.received(); !next.empty(); next = spare.received()) {
            all += (all.empty() ? "" : " ") + next;
            if (next.starts_with('Q')) play(spare, completion_reply("RESET"));
        }
        return all;
    }
    /// Returns the next message for the client, which must be an ErrorResponse.
    protocol::pg_error next_error()
    {
        const auto message = client.receive({});
        REQUIRE(message.starts_with('E'));
        const auto body = std::as_bytes(std::span{message}).subspan(protocol::frame_header::size);
        return protocol::read_error(body).to_error();
    }
    /// Prepares and describes the statement "s", and then replaces the connection.
    void describe_on_former_connection()
    {
        play(client,
             messages{}.parse("s", "DELETE FROM t RETURNING *").describe_statement("s").sync());
        REQUIRE(primary.received() == "P D S");
        // The time of the login tells connections apart, and the fixture's have had none.
        session.checkout.main_connection()->connected_at += std::chrono::seconds{1};
        play(primary, description({"a"}));
        REQUIRE(client.received() == "1 t T Z(I)");
        replace_connection();
    }
    static messages description(std::initializer_list<std::string_view> columns)
    {
        return messages{}
            .parse_complete()
            .parameter_description({})
            .row_description(columns)
            .ready_for_query('I');
    }
    static messages execution() { return messages{}.bind("", "s").execute("").sync(); }

    peer client;
    peer primary;
    peer spare;
    session_state session{worker_, 1, client.connect(), "[local]", 0};

private:
    runtime::task<bool> current_;
};

}  // namespace

TEST_CASE_METHOD(replay_fixture,
                 "A setting that cannot be replayed fails one statement, and is reset")
{
    serve("SET default_tablespace = gone", completion_reply("SET"));
    replace_connection();
    const std::string sql = GENERATE("DELETE FROM t", "RESET work_mem", "RESET ROLE",
                                     "RESET default_tablespace; DELETE FROM t");
    CAPTURE(sql);
    play(client, query(sql));
    refuse("gone", "22023");
    const auto error = next_error();
    CHECK(error.severity == "ERROR");
    CHECK(error.sqlstate == "22023");
    CHECK_THAT(error.hint, Catch::Contains("has been reset to its default"));
    CHECK(client.received() == "Z(I)");
    CHECK(spare.received().empty());

    play(client, query(a_write));
    CHECK_THAT(accept_on_spare(), Catch::EndsWith("Q(DELETE FROM t)") && !Catch::Contains("gone"));
    CHECK(client.received() == "C Z(I)");
}

TEST_CASE_METHOD(replay_fixture,
                 "A session whose role is gone runs no statement under another role")
{
    serve("SET ROLE gone", completion_reply("SET"));
    replace_connection();
    const std::string sql = GENERATE("DELETE FROM t", "RESET ALL", "RESET work_mem");
    CAPTURE(sql);
    for (int attempt = 0; attempt < 2; ++attempt) {
        play(client, query(sql));
        refuse("gone", "22023");
        CHECK_THAT(next_error().hint, Catch::Contains("can no longer use this role"));
        CHECK(client.received() == "Z(I)");
        CHECK(spare.received().empty());
        offer(primary);
    }
}

TEST_CASE_METHOD(replay_fixture, "A statement that resets what cannot be replayed succeeds")
{
    const auto [setting, reset] = GENERATE(table<std::string, std::string>({
        {"SET default_tablespace = gone", "RESET default_tablespace"},
        {"SET default_tablespace = gone", "RESET ALL"},
        {"SET default_tablespace = gone", "DISCARD ALL"},
        {"SET ROLE gone", "RESET ROLE"},
        {"SET ROLE gone", "DISCARD ALL"},
        {"SET SESSION AUTHORIZATION gone", "RESET SESSION AUTHORIZATION"},
    }));
    const bool is_extended = GENERATE(false, true);
    CAPTURE(setting, reset, is_extended);
    serve(setting, completion_reply("SET"));
    replace_connection();
    play(client, is_extended ? parse_bind_execute(reset).sync() : query(reset));
    refuse("gone", "22023");
    CHECK(client.received().empty());
    CHECK_THAT(accept_on_spare(), Catch::EndsWith(is_extended ? "P B E S" : "Q(" + reset + ")") &&
                                      !Catch::Contains("gone"));
    CHECK(client.received() == (is_extended ? "" : "C Z(I)"));
}

TEST_CASE_METHOD(replay_fixture, "A setting is not given up because a server fails to replay it")
{
    const std::string sqlstate = GENERATE("08006", "53200", "57P03", "58030", "XX000");
    CAPTURE(sqlstate);
    serve("SET work_mem = '8MB'", completion_reply("SET"));
    replace_connection();
    play(client, query(a_write));
    refuse("8MB", sqlstate);
    CHECK(client.received() == "E(57P03) Z(I)");
    play(client, query(a_write));
    CHECK_THAT(spare.received(), Catch::Contains("8MB") && !Catch::Contains("DELETE"));
}

TEST_CASE_METHOD(replay_fixture,
                 "set_config() is replayed with its bound value, unless it is local")
{
    const bool is_local = GENERATE(false, true);
    const std::array<std::optional<std::string_view>, 2> values{"8MB", is_local ? "t" : "f"};
    const std::string result = "8MB";
    play(client, messages{}
                     .parse("", "SELECT set_config('work_mem', $1, $2)")
                     .bind("", "", values)
                     .execute("")
                     .sync());
    REQUIRE(primary.received() == "P B E S");
    play(primary, messages{}
                      .parse_complete()
                      .bind_complete()
                      .data_row({&result, 1})
                      .command_complete("SELECT 1")
                      .ready_for_query('I'));
    REQUIRE(client.received() == "1 2 D(8MB) C Z(I)");
    replace_connection();
    play(client, query(a_write));
    if (is_local)
        CHECK(primary.received() == "Q(DELETE FROM t)");
    else
        CHECK_THAT(primary.received(), Catch::Contains("work_mem") && Catch::Contains("'8MB'") &&
                                           !Catch::Contains("DELETE"));
}

TEST_CASE_METHOD(replay_fixture,
                 "A described statement runs on another connection only with the same result type")
{
    describe_on_former_connection();
    play(client, execution());
    REQUIRE(primary.received() == "P D S");
    SECTION("it is the same")
    {
        play(primary, description({"a"}));
        CHECK(primary.received() == "B E S");
        CHECK(client.received().empty());
    }
    SECTION("it has changed")
    {
        play(primary, description({"a", "b"}));
        const auto error = next_error();
        CHECK(error.sqlstate == "0A000");
        CHECK(error.message == "cached plan must not change result type");
        CHECK(error.other_field('R') == "RevalidateCachedQuery");
        CHECK(client.received() == "Z(I)");
        CHECK(primary.received().empty());
    }
    SECTION("its table is gone")
    {
        play(primary, error_and_ready("42P01"));
        CHECK(client.received() == "E(42P01) Z(I)");
        CHECK(primary.received().empty());
    }
    SECTION("the connection is lost")
    {
        disconnect(primary);
        REQUIRE(spare.received() == "P D S");
        play(spare, description({"a"}));
        CHECK(spare.received() == "B E S");
        CHECK(client.received().empty());
    }
}

TEST_CASE_METHOD(replay_fixture, "A statement that cannot be prepared again fails at its own Bind")
{
    describe_on_former_connection();
    play(client, parse_bind_execute(a_write).raw(execution().bytes()));
    REQUIRE(primary.received() == "P D S");
    play(primary, error_and_ready("42P01"));
    CHECK(client.received().empty());
    REQUIRE_THAT(primary.received(), Catch::StartsWith("P B E P") && Catch::EndsWith("B E S"));
    play(primary, messages{}
                      .parse_complete()
                      .bind_complete()
                      .command_complete("DELETE 1")
                      .raw(error_and_ready("42P01").bytes()));
    CHECK(client.received() == "1 2 C E(42P01) Z(I)");
}

TEST_CASE_METHOD(replay_fixture, "EXECUTE gets the error of a PREPARE that cannot be replayed")
{
    serve("PREPARE p AS DELETE FROM t", completion_reply("PREPARE"));
    replace_connection();
    const auto closed = messages{}.close_complete().close_complete();
    SECTION("at once if it is alone")
    {
        play(client, query("EXECUTE p"));
        REQUIRE(primary.received() == "C C P B E C C S");
        play(primary, messages{closed}.raw(error_and_ready("42P01").bytes()));
        CHECK(client.received() == "E(42P01) Z(I)");
        CHECK(primary.received().empty());
    }
    SECTION("from a statement that raises it, if other statements come first")
    {
        play(client, query("DELETE FROM u; EXECUTE p"));
        REQUIRE(primary.received() == "C C P B E C C S");
        play(primary, messages{closed}.raw(error_and_ready("42P01").bytes()));
        CHECK_THAT(primary.receive({}),
                   Catch::StartsWith("P") && Catch::Contains("RAISE") && Catch::Contains("42P01"));
        REQUIRE(primary.received() == "S");
        play(primary, messages{}.parse_complete().ready_for_query('I'));
        CHECK(primary.received() == "Q(DELETE FROM u; EXECUTE p)");
        CHECK(client.received().empty());
    }
}

}  // namespace pgtorii::core::stage_test::replay_failure_test
