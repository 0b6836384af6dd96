// Transaction blocks that read on a standby, where they have no lock and no snapshot on the
// primary.

#include "core/session/route/standby_transactions.hpp"

#include "test/unit/core/session/stage_fixture.hpp"

#include <catch2/catch.hpp>

#include <optional>
#include <string>
#include <string_view>

namespace pgtorii::core::stage_test::standby_transactions_test {

namespace {

constexpr std::string_view read_of_t = "SELECT a FROM t WHERE b = 1";
constexpr std::string_view begin_snapshot = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY";
const std::string ddl_conflict = R"(40001 could not serialize access due to concurrent DDL on "t")";

class standby_fixture : public stage_fixture {
public:
    standby_fixture()
        : stage_fixture("load_balance_driver_transactions = on\nload_balance_repeatable_read = on\n"
                        "causal_reads = session\ncheck_temp_table = none\n"
                        "check_unlogged_table = off")
    {
    }

    routing::query_facts_ptr facts(std::string_view sql)
    {
        return session.worker().facts.find_or_analyze(sql, session.client.text_rules);
    }
    altered_tables& altered() { return session.client.catalog().altered_tables; }
    /// Commits DDL of another session.
    void alter(std::string_view table)
    {
        altered_tables::change other;
        other.add(altered(), table);
    }
    /// Routes a request as if its wait for the catalog had timed out.
    const request_route& route_at_once(const messages& sent)
    {
        const auto analyzed = analyze(sent);
        begin_routing(session);
        session.work().request.has_waited = true;
        return chosen = route_request(session, request, analyzed);
    }
    /// Sends the routed request, and relays the answer of `server`.
    void complete_on(peer& server, server_connection* connection, const messages& answer)
    {
        REQUIRE(connection);
        send_request(session, *connection, request);
        relay_from(*connection);
        REQUIRE_FALSE(server.received().empty());
        send_from(server, answer);
        REQUIRE(run(end_request()) == request_outcome::answered);
    }
    /// Opens a transaction block, and lets the standby serve its first read.
    void join_standby(std::string_view begin = "BEGIN")
    {
        serve(begin, completion_reply("BEGIN", 'T'));
        REQUIRE(route_at_once(query(read_of_t)).node == standby_node);
        auto joining = start(core::check_out(session, request, chosen));
        REQUIRE_THAT(standby.received(), Catch::StartsWith("Q(BEGIN"));
        send_from(standby, completion_reply("BEGIN", 'T'));
        complete_on(standby, result_of(joining), one_row("1", 'T'));
        REQUIRE(client.received() == "T D(1) C Z(T)");
    }
    /// Returns the error that keeps a request from the primary, or an empty string.
    std::string conflict_on_primary(const messages& sent)
    {
        route_at_once(sent);
        const auto error = conflict_of(session, request, *session.checkout.main_connection());
        return error ? error->sqlstate + " " + error->message : "";
    }
    bool is_remembered_transaction(std::string_view sql)
    {
        routing::session_traits traits;
        traits.transaction_shareable = true;
        traits.transaction_isolation = routing::isolation::repeatable_read;
        add_standby_traits(session, facts(sql), sql, traits);
        return traits.is_remembered_transaction;
    }
};

}  // namespace

TEST_CASE_METHOD(standby_fixture, "The catalog is asked about each table that DDL alters")
{
    const auto altered_by = [this](std::string_view sql) {
        return query_for_altered(session.client, *facts(sql));
    };
    const auto found = altered_by(R"(TRUNCATE s.a, "B", "c""d")");
    REQUIRE(found);
    CHECK(found->first().relations == facts(R"(SELECT FROM s.a, "B")")->first().relations);
    CHECK_FALSE(altered_by("DROP SCHEMA s CASCADE"));
    CHECK_FALSE(altered_by(a_write));
}

TEST_CASE_METHOD(standby_fixture, "DDL on the primary marks its tables until its transaction ends")
{
    begin_transaction();
    const auto before = altered().version();
    route_at_once(query("TRUNCATE t"));
    complete_on(primary, run(core::check_out(session, request, chosen)),
                completion_reply("TRUNCATE TABLE", 'T'));
    CHECK(altered().has_open_change());
    serve("COMMIT", completion_reply("COMMIT"));
    CHECK_FALSE(altered().has_open_change());
    CHECK(altered().has_since("t", before));
    CHECK_FALSE(altered().has_since("other", before));
}

TEST_CASE_METHOD(standby_fixture, "A transaction reads a table on the primary during DDL on it")
{
    const auto [name, node] =
        GENERATE(table<std::string_view, int>({{"t", primary_node}, {"other", standby_node}}));
    begin_transaction();
    altered_tables::change running;
    running.add(altered(), name);
    CHECK(route_at_once(query(read_of_t)).node == node);
}

TEST_CASE_METHOD(standby_fixture,
                 "A request conflicts if it may use a table altered since its read")
{
    const auto [sql, conflicts] = GENERATE(table<std::string_view, bool>({
        {"DELETE FROM t", true},
        {"DROP TABLE t", true},
        {"DELETE FROM other; DELETE FROM t", true},
        {"DO 'BEGIN NULL; END'", true},
        {"DELETE FROM other", false},
        {"COMMIT", false},
    }));
    const bool is_extended = GENERATE(false, true);
    CAPTURE(sql, is_extended);
    join_standby();
    CHECK_FALSE(may_conflict(session));
    alter("t");
    CHECK(may_conflict(session));
    CHECK(conflict_on_primary(is_extended ? parse_bind_execute(sql).sync() : query(sql)) ==
          (conflicts ? ddl_conflict : ""));
}

TEST_CASE_METHOD(standby_fixture, "Only the statements before a pipeline's COMMIT can conflict")
{
    const auto [first, second, conflicts] =
        GENERATE(table<std::string_view, std::string_view, bool>({
            {"DELETE FROM other", a_write, true},
            {"BEGIN", a_write, true},
            {"COMMIT", a_write, false},
        }));
    CAPTURE(first);
    join_standby();
    alter("t");
    auto sent = parse_bind_execute(first);
    sent.parse("", second).bind("", "").execute("").sync();
    CHECK(conflict_on_primary(sent) == (conflicts ? ddl_conflict : ""));
}

TEST_CASE_METHOD(standby_fixture,
                 "A lock on the primary prevents conflicts until it is rolled back")
{
    join_standby();
    serve("SAVEPOINT s", completion_reply("SAVEPOINT", 'T'));
    serve(a_write, completion_reply("DELETE 1", 'T'));
    const bool is_undone = GENERATE(false, true);
    if (is_undone) serve("ROLLBACK TO s", completion_reply("ROLLBACK", 'T'));
    alter("t");
    CHECK(conflict_on_primary(query(a_write)) == (is_undone ? ddl_conflict : ""));
}

TEST_CASE_METHOD(standby_fixture, "A failed transaction conflicts only in a request that recovers")
{
    const auto [sql, conflicts] = GENERATE(table<std::string_view, bool>({
        {"DELETE FROM t", false},
        {"ROLLBACK TO s; DELETE FROM t", true},
    }));
    join_standby();
    serve("SAVEPOINT s", completion_reply("SAVEPOINT", 'T'));
    serve("DELETE FROM other", error_and_ready("42501", 'E'));
    alter("t");
    CHECK(conflict_on_primary(query(sql)) == (conflicts ? ddl_conflict : ""));
}

TEST_CASE_METHOD(standby_fixture, "The primary runs no query that needs a standby's snapshot")
{
    const auto [sql, conflicts] = GENERATE(table<std::string_view, bool>({
        {"SELECT a FROM t", true},
        {"SAVEPOINT s; SELECT a FROM t", true},
        {"SAVEPOINT s", false},
        {"COMMIT; SELECT a FROM t", false},
        {"ROLLBACK; SELECT a FROM t", false},
    }));
    CAPTURE(sql);
    join_standby(begin_snapshot);
    REQUIRE(may_conflict(session));
    CHECK(conflict_on_primary(query(sql)) ==
          (conflicts ? "40001 statement cannot run on the standby that has the snapshot of this "
                       "transaction"
                     : ""));
    CHECK_FALSE(conflict_of(session, request, *joined_connection(session.checkout)));
}

TEST_CASE_METHOD(standby_fixture,
                 "A transaction is remembered if its snapshot was on the wrong node")
{
    join_standby(begin_snapshot);
    const bool is_lost = GENERATE(false, true);
    route_at_once(query("SELECT a FROM t FOR UPDATE"));
    if (is_lost) drop_connection(session, *joined_connection(session.checkout));
    REQUIRE(refuse_conflict(session, request, *session.checkout.main_connection()));
    const auto error = session.client.take_refusal();
    CHECK(error.sqlstate == "40001");
    CHECK(error.hint == (is_lost ? "Run the transaction again."
                                 : "Run the transaction again. It will then run on the primary."));
    CHECK(is_remembered_transaction("SELECT a FROM t WHERE b = 2") == !is_lost);
    CHECK_FALSE(is_remembered_transaction("SELECT a FROM other"));
}

TEST_CASE_METHOD(standby_fixture, "An idle standby is left unless it has a snapshot")
{
    const bool has_snapshot = GENERATE(false, true);
    join_standby(has_snapshot ? begin_snapshot : "BEGIN");
    leave_idle_standby(session);
    react();
    CHECK(standby.received() == (has_snapshot ? "" : "Q(ROLLBACK)"));
    CHECK(client.received().empty());
}

TEST_CASE_METHOD(standby_fixture, "A remembered write is known by its text and its search_path")
{
    const auto is_known = [this](std::string_view sql) {
        return is_remembered_write(session.client, session.record, sql);
    };
    CHECK_FALSE(is_known(read_of_t));
    remember_write(session.client, session.record, read_of_t);
    CHECK(is_known("SELECT a FROM t WHERE b = 2"));
    CHECK_FALSE(is_known("SELECT a FROM other WHERE b = 1"));
    serve("SET search_path = s", completion_reply("SET"));
    CHECK_FALSE(is_known(read_of_t));
}

}  // namespace pgtorii::core::stage_test::standby_transactions_test
