#include "routing/rules/rules.hpp"
#include "routing/rules/session_tracker.hpp"
#include "routing/sql/analyze.hpp"

#include <catch2/catch.hpp>

#include <initializer_list>
#include <string>
#include <vector>

using namespace pgtorii;
using namespace pgtorii::routing;

namespace {

using batch_list = std::initializer_list<std::vector<std::string>>;

routing_parameters sharing(bool has_driver_transactions, bool has_repeatable_read)
{
    routing_parameters parameters;
    parameters.causal_reads = config::causality::global;
    parameters.load_balance_driver_transactions = has_driver_transactions;
    parameters.load_balance_repeatable_read = has_repeatable_read;
    return parameters;
}

/// Runs each batch on the primary, and leaves a transaction open.
session_tracker after_batches(const rules& given, batch_list batches)
{
    session_tracker tracker;
    for (const auto& batch : batches) {
        std::vector<query_facts_ptr> sent;
        for (const auto& sql : batch) tracker.sent(*sent.emplace_back(analyze(sql, {})), given);
        for (const auto& facts : sent) tracker.completed(facts->first(), "COMMIT");
        tracker.ready('T');
    }
    return tracker;
}

bool is_shared_after(const routing_parameters& parameters, batch_list batches)
{
    const rules given{parameters};
    return may_share_transaction(after_batches(given, batches).traits(), given);
}

constexpr auto begin_snapshot = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY";

}  // namespace

TEST_CASE("A BEGIN in a batch leaves its transaction shareable only on request")
{
    CHECK_FALSE(is_shared_after(sharing(false, true), {{"BEGIN", "TABLE t"}}));
    CHECK(is_shared_after(sharing(true, false), {{"BEGIN", "TABLE t"}}));
    CHECK_FALSE(is_shared_after(sharing(true, true), {{"BEGIN", "DELETE FROM t"}}));
    CHECK_FALSE(
        is_shared_after(sharing(true, true),
                        {{"SET TRANSACTION ISOLATION LEVEL SERIALIZABLE", "BEGIN READ ONLY"}}));
    CHECK_FALSE(is_shared_after(sharing(true, true), {{begin_snapshot, "TABLE t"}}));
}

TEST_CASE("Only settings keep a transaction that may write on the primary")
{
    const std::string sql =
        GENERATE("SET LOCAL work_mem = 1", "SET work_mem = 1", "SAVEPOINT a",
                 "SET TRANSACTION ISOLATION LEVEL READ COMMITTED", "SET CONSTRAINTS ALL DEFERRED");
    CAPTURE(sql);
    CHECK(is_shared_after(sharing(true, false), {{"BEGIN READ ONLY"}, {sql}}));
    CHECK_FALSE(is_shared_after(sharing(false, true), {{"BEGIN READ ONLY"}, {sql}}));
    CHECK(is_shared_after(sharing(true, true), {{"BEGIN"}, {sql}}) !=
          sql.ends_with("work_mem = 1"));
    auto without_causal_reads = sharing(true, true);
    without_causal_reads.causal_reads = config::causality::off;
    CHECK_FALSE(is_shared_after(without_causal_reads, {{"BEGIN READ ONLY"}, {sql}}));
}

TEST_CASE("The end of a savepoint undoes only a READ ONLY that was set inside it")
{
    const rules given{sharing(true, true)};
    const std::string end = GENERATE("RELEASE a", "ROLLBACK TO a");
    CHECK(after_batches(given, {{"BEGIN"}, {"SET TRANSACTION READ ONLY"}, {"SAVEPOINT a"}, {end}})
              .is_read_only());
    CHECK_FALSE(
        after_batches(given, {{"BEGIN"}, {"SAVEPOINT a"}, {"SET TRANSACTION READ ONLY"}, {end}})
            .is_read_only());
}

TEST_CASE("The first query decides where a REPEATABLE READ transaction runs")
{
    CHECK(
        is_shared_after(sharing(false, true), {{begin_snapshot}, {"SHOW port"}, {"SAVEPOINT a"}}));
    CHECK_FALSE(is_shared_after(sharing(true, false), {{begin_snapshot}}));
    CHECK_FALSE(is_shared_after(sharing(true, true), {{"BEGIN ISOLATION LEVEL REPEATABLE READ"}}));
    for (const auto* const sql :
         {"TABLE t", "SELECT set_config('a.b', 'c', true)", "LOCK t IN ACCESS SHARE MODE",
          "SET TRANSACTION SNAPSHOT '1-1'", "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE"})
        CHECK_FALSE(is_shared_after(sharing(true, true), {{begin_snapshot}, {sql}}));

    const rules given{sharing(false, true)};
    auto tracker = after_batches(given, {{begin_snapshot}});
    tracker.sent_plain_read(true);
    tracker.ready('T');
    REQUIRE(tracker.has_standby_snapshot());
    const auto chain = analyze("COMMIT AND CHAIN", {});
    tracker.sent(*chain, given);
    CHECK((tracker.has_standby_snapshot() && tracker.request_ends_transaction()));
    tracker.completed(chain->first(), "COMMIT");
    CHECK_FALSE(tracker.has_standby_snapshot());
}

TEST_CASE("DDL alters the relations that it empties, replaces or takes something from")
{
    using names = std::vector<std::string>;
    const auto [sql, altered] = GENERATE(table<std::string, names>({
        {"TRUNCATE a, s.b", {"a", "s.b"}},
        {"DROP TABLE IF EXISTS a, s.b", {"a", "s.b"}},
        {"DROP SCHEMA s CASCADE", {"s."}},
        {"ALTER SCHEMA s RENAME TO r", {"s."}},
        {"ALTER TABLE a ADD x int REFERENCES b, DROP y", {"a"}},
        {"ALTER TABLE a ALTER x TYPE text", {"a"}},
        {"ALTER TABLE a DETACH PARTITION b", {"a"}},
        {"ALTER TABLE a RENAME x TO y", {"a"}},
        {"ALTER TABLE a ENABLE ROW LEVEL SECURITY", {"a"}},
        {"ALTER VIEW a RENAME TO b", {"a"}},
        {"ALTER TABLE a SET SCHEMA s", {"a"}},
        {"CREATE OR REPLACE VIEW a AS TABLE b", {"a"}},
        {"REFRESH MATERIALIZED VIEW a", {"a"}},
        {"DO $$BEGIN IF true THEN TRUNCATE a; END IF; ALTER TABLE b ADD x int; END$$", {"a"}},
        {"REFRESH MATERIALIZED VIEW CONCURRENTLY a", {}},
        {"CREATE VIEW a AS TABLE b", {}},
        {"ALTER TABLE a ADD x int NOT NULL DEFAULT 1, DROP CONSTRAINT c, ALTER y DROP DEFAULT", {}},
        {"ALTER TABLE a RENAME CONSTRAINT c TO d", {}},
        {"DROP INDEX a", {}},
        {"DELETE FROM a", {}},
    }));
    CAPTURE(sql);
    CHECK(analyze(sql, {})->first().altered == altered);
}
