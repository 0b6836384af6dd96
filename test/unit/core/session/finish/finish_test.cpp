#include "core/session/finish/finish.hpp"

#include "core/session/client_session.hpp"
#include "core/session/failure/recovery.hpp"
#include "core/session/worker/cluster_context.hpp"
#include "test/unit/core/session/stage_fixture.hpp"
#include "test/unit/core/stderr_to_file.hpp"
#include "test/unit/temporary_directory.hpp"

#include <catch2/catch.hpp>

#include <filesystem>
#include <string>
#include <utility>

namespace pgtorii::core::stage_test {

TEST_CASE_METHOD(stage_fixture, "A request counts as a query only if it was answered")
{
    using enum request_outcome;
    const auto [outcome, count] = GENERATE(table<request_outcome, int>({
        {answered, 1},
        {answered_locally, 1},
        {cache_hit, 1},
        {refused, 0},
        {connection_lost, 0},
        {session_ended, 0},
    }));
    const bool is_in_transaction = GENERATE(false, true);
    CAPTURE(name_of(outcome), is_in_transaction);
    if (is_in_transaction) begin_transaction();
    request_result result;
    result.take(outcome);
    if (outcome == answered || outcome == connection_lost)
        result.stopwatch.emplace(session.worker().figures, primary_node, chosen.choice,
                                 session.worker().loop.now());
    CHECK(finish_request(session, result) == (outcome != session_ended));
    const auto& counted = *session.client.figures;
    CHECK(std::cmp_equal(counted.queries.get(), count));
    CHECK(std::cmp_equal(counted.transactions.get(), is_in_transaction ? 0 : count));
}

TEST_CASE_METHOD(stage_fixture, "A client whose primary is lost gets the outcome of its statement")
{
    const auto [is_in_transaction, sql, expected] =
        GENERATE(table<bool, std::string_view, std::string>({
            {false, a_write, "E(08007) Z(I)"},
            {true, a_write, "E(40001) Z(E)"},
            {true, "COMMIT", "E(08007) Z(I)"},
            {true, "ROLLBACK", "C Z(I)"},
        }));
    CAPTURE(is_in_transaction, sql);
    if (is_in_transaction) begin_transaction();
    session.work().reads.forbid_replay();
    relay(query(sql));
    disconnect(primary);
    CHECK(run(end_request()) == request_outcome::connection_lost);
    CHECK(client.received() == expected);
    CHECK(session.client.last_sqlstate() == (expected.front() == 'E' ? expected.substr(2, 5) : ""));
    CHECK(session.checkout.connections.empty());
    CHECK_FALSE(session.writes.may_exist());
}

TEST_CASE("Later reads must see a write that has been committed, or may have been")
{
    stage_fixture stages{"causal_reads = session"};
    const bool is_lost = GENERATE(false, true);
    CAPTURE(is_lost);
    stages.relay(query(a_write));
    CHECK(stages.session.causal.ticket() == 0);
    if (is_lost)
        stages.disconnect(stages.primary);
    else
        stages.send_from(stages.primary, completion_reply("DELETE 1"));
    (void)stages.run(stages.end_request());
    CHECK(stages.session.causal.ticket() > 0);
}

TEST_CASE("A write is tracked after the loss of its connection if it may still commit")
{
    const bool is_causal = GENERATE(false, true);
    const bool is_in_transaction = GENERATE(false, true);
    CAPTURE(is_causal, is_in_transaction);
    stage_fixture stages{is_causal ? "causal_reads = global" : ""};
    if (is_in_transaction) stages.begin_transaction();
    stages.relay(query(a_write));
    stages.disconnect(stages.primary);
    (void)stages.run(stages.end_request());
    CHECK(stages.session.cluster().unfinished().count() ==
          (is_causal && !is_in_transaction ? 1 : 0));
}

TEST_CASE_METHOD(stage_fixture,
                 "A refused request drops the unnamed statement if it would replace it")
{
    const auto [refused, is_kept] = GENERATE(table<messages, bool>({
        {query(a_write), false},
        {messages{}.parse("", a_write).sync(), false},
        {messages{}.parse("named", a_write).sync(), true},
    }));
    relay(messages{}.parse("", "DELETE FROM u").bind("", "").execute("").sync());
    send_from(primary, messages{}
                           .parse_complete()
                           .bind_complete()
                           .command_complete("DELETE 1")
                           .ready_for_query('I'));
    REQUIRE(run(end_request()) == request_outcome::answered);
    (void)client.received();
    route(refused);
    session.client.wants_cancel = true;
    CHECK(run(fail_if_canceled(session, request)) == request_outcome::refused);
    CHECK(client.received() == "E(57014) Z(I)");
    CHECK((session.record.prepared.find({}) != nullptr) == is_kept);
}

TEST_CASE_METHOD(stage_fixture, "A session does not outlive the connection that has its state")
{
    serve("SELECT 1 FOR UPDATE", one_row("1"));
    session.pinning.note_state("a temporary table", primary_node);
    relay(query(a_write));
    disconnect(primary);
    CHECK(run(end_request()) == request_outcome::session_ended);
}

TEST_CASE_METHOD(stage_fixture,
                 "A session ends if its connection is lost in the middle of a long row")
{
    relay(query("DELETE FROM t RETURNING *"));
    send_from(primary, messages{}.raw(row(std::string(10'000, 'x')).bytes().first(5'000)));
    disconnect(primary);
    CHECK(run(end_request()) == request_outcome::session_ended);
    CHECK(session.client.last_sqlstate().empty());  // an error would become a part of the row
}

TEST_CASE_METHOD(
    stage_fixture,
    "When a standby fails in a transaction, ReadyForQuery waits until the primary has failed too")
{
    begin_transaction();
    route(query(a_read));
    auto checkout = start(core::check_out(session, request, chosen));
    send_from(standby, completion_reply("BEGIN", 'T'));
    auto* const server = result_of(checkout);
    REQUIRE(server);
    send_request(session, *server, request);
    session.work().retry_buffer.forget();  // forbids a retry, as if rows had been returned
    relay_from(*server);
    const bool is_lost = GENERATE(false, true);
    if (is_lost)
        disconnect(standby);
    else
        send_from(standby, error_and_ready("22012", 'E'));

    auto end = start(end_request());
    CHECK(client.received() == (is_lost ? "E(40001)" : "E(22012)"));
    CHECK_THAT(primary.received(), Catch::StartsWith("Q(ROLLBACK TO SAVEPOINT"));
    send_from(primary, error_and_ready("3B001", 'E'));
    CHECK(result_of(end) ==
          (is_lost ? request_outcome::connection_lost : request_outcome::answered));
    CHECK(client.received() == "Z(E)");
    CHECK(session.client.last_sqlstate() == (is_lost ? "40001" : "22012"));
}

TEST_CASE("At debug3 the end of each request is logged with its own outcome and SQLSTATE")
{
    const std::string level = GENERATE("debug3", "debug2");
    stage_fixture fixture{"log_min_messages = " + level + "\n"};
    const test::temporary_directory directory;
    const auto log_of = [&](const messages& request, const messages& answer) {
        std::filesystem::remove(directory / "log");
        const test::stderr_to_file redirected{directory / "log"};
        fixture.send_from(fixture.client, request);
        bool is_over = false;
        auto served = fixture.start(begin_work(fixture.session, is_over));
        fixture.send_from(fixture.standby, answer);
        CHECK(stage_fixture::result_of(served));
        return test::read_file(directory / "log");
    };
    using Catch::Contains;
    const auto of_error = log_of(query(a_read), error_and_ready("22012"));
    const auto of_sync = log_of(messages{}.sync(), {});
    if (level == "debug2") {
        CHECK_THAT(of_error + of_sync, !Contains("request finished"));
        return;
    }
    CHECK_THAT(of_error, Contains("request finished") && Contains("outcome: answered, node: 1") &&
                             Contains("SQLSTATE: 22012"));
    CHECK_THAT(of_sync, Contains("outcome: answered locally\n"));
}

}  // namespace pgtorii::core::stage_test
