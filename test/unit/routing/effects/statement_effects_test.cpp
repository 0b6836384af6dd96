#include "routing/effects/statement_effects.hpp"

#include "routing/sql/analyze.hpp"
#include "routing/sql/fact_cache.hpp"

#include "test/unit/rounds.hpp"

#include <catch2/catch.hpp>

#include <array>
#include <random>
#include <string>
#include <vector>

using namespace pgtorii::routing;

namespace {

const catalog_facts plain_table{
    .tables = {"public.t"}, .written_tables = {"public.t"}, .writes_are_known = true};

/// Returns the statement's possible effects on tables, session state and the catalog.
statement_effects verdict_for(const std::string& sql, const catalog_facts* catalog = &plain_table,
                              const effects_by_name& by_name = {})
{
    return effects_of(*analyze(sql, {}), catalog, by_name);
}

bool is_wholly_unknown(const statement_effects& found)
{
    return found.writes >= extent::database && found.leaves(statement_effects::anything) &&
           found.catalog != catalog_effect::none && found.touches_data &&
           found.uncertainty != uncertainty::none;
}

bool covers(const statement_effects& wide, const statement_effects& narrow)
{
    const bool has_state =
        (narrow.state & ~wide.state) == 0 || wide.leaves(statement_effects::anything);
    return wide.writes >= narrow.writes && has_state && wide.catalog >= narrow.catalog &&
           (wide.touches_data || !narrow.touches_data);
}

}  // namespace

TEST_CASE("The effects of a statement are unknown unless they are proven")
{
    CHECK(is_wholly_unknown({}));
    for (const char* sql : {"SELECT 1 +", "DO 'x'", "SELECT query_to_xml('x', true, true, '')",
                            "EXECUTE p", "SET search_path = b; UPDATE t SET v = 1",
                            "SELECT set_config($1, $2, true); SELECT * FROM t", "COMMIT; TABLE t",
                            "CREATE TEMP TABLE t (v int); DELETE FROM t"}) {
        INFO(sql);
        CHECK(is_wholly_unknown(verdict_for(sql)));
    }
    for (const char* sql :
         {"TABLE t", "SELECT log('a')", "SELECT 1::d", "SELECT (a).f", "SELECT a + b"}) {
        INFO(sql);
        CHECK(is_wholly_unknown(verdict_for(sql, nullptr)));
    }
    for (const auto flag : {&catalog_facts::has_unresolved_name, &catalog_facts::leaves_state,
                            &catalog_facts::reading_runs_code}) {
        catalog_facts catalog;
        catalog.*flag = true;
        CHECK(is_wholly_unknown(verdict_for("TABLE t", &catalog)));
    }
}

TEST_CASE("Catalog facts narrow the possible effects of a statement")
{
    using lines = std::vector<std::string>;
    CHECK(lines_of(verdict_for("TABLE t")) == lines{"Reads: public.t", "Writes: no table",
                                                    "Session state: unchanged",
                                                    "Catalog: unchanged"});
    CHECK(lines_of(verdict_for("INSERT INTO t VALUES (uuidv7(), nextval('s'))")) ==
          lines{"Reads: public.t", "Writes: public.t", "Session state: sequence values",
                "Catalog: unchanged"});
    CHECK(verdict_for("SELECT pg_catalog.random()", nullptr).writes == extent::nothing);
    CHECK(verdict_for("EXPLAIN DELETE FROM t").writes == extent::nothing);
    CHECK(verdict_for("EXPLAIN ANALYZE DELETE FROM t").writes == extent::tables);
    CHECK(verdict_for("SELECT set_config('app.x', $1, true); DELETE FROM t").writes ==
          extent::tables);
    CHECK(verdict_for("TABLE t FOR UPDATE").touches_data);

    catalog_facts trigger{.writing_runs_code = true, .tables = {}};
    CHECK(verdict_for("TABLE t", &trigger).uncertainty == uncertainty::none);
    CHECK(is_wholly_unknown(verdict_for("DELETE FROM t", &trigger)));
    trigger.code_is_analyzed = trigger.code_is_clean = true;
    CHECK(verdict_for("DELETE FROM t", &trigger).state == 0);
    CHECK(verdict_for("DELETE FROM t", &trigger).writes == extent::database);
    CHECK(is_wholly_unknown(
        verdict_for("UPDATE t SET v = set_config('search_path', 'b', true)", &trigger)));
    trigger.code_is_read_only = trigger.writes_are_known = true;
    CHECK(verdict_for("DELETE FROM t", &trigger).writes == extent::tables);
}

TEST_CASE("DDL changes the catalog, and may affect all databases")
{
    for (const char* sql : {"REVOKE a FROM b", "EXPLAIN ANALYZE CREATE TABLE t AS SELECT"}) {
        INFO(sql);
        CHECK(verdict_for(sql).catalog == catalog_effect::changes);
        CHECK(verdict_for(sql).writes == extent::cluster);
    }
    CHECK(verdict_for("SELECT 1 INTO t").ddl == ddl_scope::relations);
    CHECK(verdict_for("SELECT 1 INTO t").writes == extent::nothing);
    CHECK(verdict_for("SELECT 1 INTO t", nullptr).writes == extent::database);
    CHECK(verdict_for("DROP TABLE t CASCADE").writes == extent::database);
    CHECK(is_wholly_unknown(verdict_for("REVOKE what no parser knows")));
    CHECK(verdict_for("CREATE TEMP TABLE t (v int)").catalog == catalog_effect::none);
    CHECK(verdict_for("DROP TABLE pg_temp.a, b").catalog == catalog_effect::unknown);
    CHECK(verdict_for("COMMIT PREPARED 'x'").catalog == catalog_effect::unknown);
}

TEST_CASE("EXECUTE has the effects of its prepared statement")
{
    const auto running = [](const char* sql) {
        return [sql](statement_kind, const std::string&) { return verdict_for(sql); };
    };
    const auto write =
        verdict_for("BEGIN; EXECUTE p(1); COMMIT", nullptr, running("DELETE FROM t"));
    CHECK(write.writes == extent::tables);
    CHECK(write.tables == plain_table.tables);
    CHECK(verdict_for("EXECUTE p", nullptr, running("SELECT set_config('a.b', 'c', false)"))
              .leaves(statement_effects::settings));
    CHECK(is_wholly_unknown(verdict_for("SET ROLE r; EXECUTE p", nullptr, running("TABLE t"))));
    CHECK(is_wholly_unknown(verdict_for("EXECUTE p(f())", nullptr, running("TABLE t"))));
}

TEST_CASE("More statements, or fewer facts, never narrow the possible effects")
{
    constexpr auto texts = std::to_array(
        {"TABLE t", "DELETE FROM t", "SET ROLE r", "SET work_mem = 1", "SELECT f()", "CALL p()",
         "BEGIN", "COMMIT", "LISTEN a", "DO ''", "TRUNCATE t", "CREATE TEMP TABLE u ()", "VACUUM",
         "FETCH c", "SELECT set_config('role', $1, false)", "SELECT pg_advisory_lock(1)",
         "COPY t FROM STDIN", "ANALYZE t", "UPDATE t SET v = 1"});
    constexpr std::array flags{
        &catalog_facts::leaves_state,      &catalog_facts::reading_runs_code,
        &catalog_facts::writing_runs_code, &catalog_facts::code_is_clean,
        &catalog_facts::code_is_read_only, &catalog_facts::code_is_analyzed,
        &catalog_facts::numbers_rows,      &catalog_facts::has_unresolved_name,
        &catalog_facts::writes_are_known,  &catalog_facts::code_reads_numbers};
    std::minstd_rand random{Catch::rngSeed() + 29};
    for (int round = 0; round < pgtorii::test::rounds(3000); ++round) {
        catalog_facts catalog = plain_table;
        for (const auto flag : flags) catalog.*flag = random() % 4 == 0;
        const std::string one = texts.at(random() % texts.size());
        const std::string other = texts.at(random() % texts.size());
        const auto both = std::string{one}.append("; ").append(other);
        INFO(both);
        CHECK(covers(verdict_for(both, &catalog), verdict_for(one, &catalog)));
        CHECK(covers(verdict_for(both, &catalog), verdict_for(other, &catalog)));
        CHECK(covers(verdict_for(both, nullptr), verdict_for(both, &catalog)));
    }
}

TEST_CASE("A repeated statement of a batch counts again once its names may resolve differently")
{
    for (const std::string between :
         {"TABLE t", "SET ROLE r", "COMMIT", "EXECUTE p", "DEALLOCATE p", "DROP TABLE u"}) {
        const auto sql = "DELETE FROM t; " + between + "; DELETE FROM t";
        INFO(sql);
        const auto shared = fact_cache::analyze_once(sql, {});
        REQUIRE(shared->statements.is_repeated(2));
        const auto found = effects_of(*shared, &plain_table);
        CHECK(lines_of(found) == lines_of(verdict_for(sql)));
        CHECK((found.uncertainty == uncertainty::none) == (between == "TABLE t"));
    }
}

TEST_CASE("Maintenance writes nothing if its tables are known to run no code")
{
    const catalog_facts with_code{.writing_runs_code = true, .tables = {}};
    for (const char* sql : {"ANALYZE t", "VACUUM t", "REINDEX TABLE t"}) {
        CHECK(verdict_for(sql).writes == extent::nothing);
        CHECK(verdict_for(sql, &with_code).writes == extent::database);
        CHECK(verdict_for(sql, nullptr).writes == extent::database);
    }
    for (const char* sql : {"ANALYZE", "REINDEX INDEX t"})
        CHECK(verdict_for(sql).writes == extent::database);
    for (const char* sql : {"REFRESH MATERIALIZED VIEW t", "TRUNCATE t"}) {
        CHECK(verdict_for(sql).writes == extent::tables);
        CHECK(is_wholly_unknown(verdict_for(sql, &with_code)));
        CHECK(is_wholly_unknown(verdict_for(sql, nullptr)));
    }
}
