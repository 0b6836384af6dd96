#include "routing/sql/code_facts.hpp"

#include "routing/sql/analyze.hpp"

#include <catch2/catch.hpp>

#include <string>
#include <vector>

using namespace pgtorii::routing;

namespace {

code_facts executing(const std::string& expression)
{
    return read_code("plpgsql", "BEGIN EXECUTE " + expression + "; END");
}

}  // namespace

TEST_CASE("EXECUTE of a constant runs the statements in it")
{
    for (const auto* const text :
         {"'DELETE FROM t'", "E'DELETE FROM t' INTO a USING b", "$q$SELECT '$$'; DELETE FROM t$q$",
          "'DELETE FROM'\n' t WHERE a = ''b'' '", "('DELETE ' || ('FROM t'))"}) {
        INFO(text);
        const auto code = executing(text);
        CHECK(code.is_complete);
        CHECK(code.body.statements.back().targets == std::vector<std::string>{"t"});
    }
}

TEST_CASE("A text is hidden if a variable or a setting has a part in it")
{
    for (const auto* const text :
         {"a", "'TABLE t' || a", "'TABLE t'::d", "'TABLE t' FROM u", R"('TABLE \164')",
          R"($q$SELECT '\'$q$)", "U&'TABLE !0074' UESCAPE '!'", "X'01'", ""}) {
        INFO(text);
        CHECK_FALSE(executing(text).is_complete);
    }
}

TEST_CASE("A DO that only works on rows is judged like a procedure")
{
    for (const auto* const text :
         {"DO 'BEGIN END'", "DO LANGUAGE plpgsql $$BEGIN UPDATE t SET a = 'é; SET b.c = 1'; END$$",
          "DO $$DECLARE r t; BEGIN FOR r IN TABLE t LOOP CALL p(r); END LOOP; END$$",
          "DO $$BEGIN EXECUTE 'LOCK t; NOTIFY c'; EXCEPTION WHEN others THEN RAISE; END$$"}) {
        INFO(text);
        const auto facts = analyze(text, {});
        CHECK(facts->first().block);
        CHECK_FALSE(facts->first().effects_unknown);
        CHECK(facts->first().destination == destination::primary);
        CHECK(facts->depends_on_literals);
    }
}

TEST_CASE("Any other DO has unknown effects")
{
    CHECK(analyze("DO 'BEGIN END' LANGUAGE plperl", {})->first().effects_unknown);
    for (const std::string body :
         {"COMMIT", "SET a = 1", "CREATE TABLE t ()", "TRUNCATE t", "EXECUTE a", "SELEC",
          "SELECT +", "DO 'BEGIN END'", "EXECUTE 'SELECT 1; LISTEN c'", "EXECUTE 'SELECT 1 INTO t'",
          "PERFORM set_config('a', 'b', true)", "PERFORM pg_advisory_lock(1)", "PERFORM lastval()",
          "PERFORM run('SET LOCAL a.b = 1')", "DELETE FROM é", R"(a := '\'; b := '')"}) {
        INFO(body);
        const auto facts = analyze("DO $$BEGIN " + body + "; END$$", {});
        CHECK_FALSE(facts->first().block);
        CHECK(facts->first().effects_unknown);
    }
}

TEST_CASE("A quoted value may stand for a relation, a column or data")
{
    for (const auto* const text :
         {"format('INSERT INTO %I.%I (%I) VALUES (%L)', a, b, c, (d))",
          "format('DELETE FROM %2$I WHERE a %% 2=%1$L', a, b)",
          "'SELECT ' || quote_ident(a) || ' FROM t WHERE b = ' || pg_catalog.quote_nullable(b)",
          "format('UPDATE %I ' || 'SET a = 1', a)", "format('UPDATE s.%I SET %I = 1', a, b)"}) {
        INFO(text);
        CHECK(executing(text).is_complete);
    }
}

TEST_CASE("A quoted value that may stand for code or a setting hides the text")
{
    for (const std::string format : {"SELECT %s",
                                     "SELECT %5I",
                                     "SELECT %",
                                     "SELECT %1",
                                     "SELECT %I(1)",
                                     "SELECT %I.f(1)",
                                     "SELECT t.%I FROM t",
                                     "SELECT ($1).%I",
                                     "SELECT 1::%I",
                                     "SELECT 1 OPERATOR(%I.+) 1",
                                     "CALL %I()",
                                     "SET %I = 1",
                                     "DO %L",
                                     "SELECT set_config(%L, %L, true)",
                                     "TABLE t%I",
                                     "TABLE %It",
                                     "TABLE U&%I",
                                     "SELECT E%L",
                                     "SELECT %I%I",
                                     "SELECT ' %L '",
                                     "SELECT 1 -- %L",
                                     "SELECT /* %I */ 1",
                                     "SELECT 'a'\n%L",
                                     "SELECT U&\"f\" UESCAPE %L (1)",
                                     "UPDATE %I SET setting = 1",
                                     "UPDATE %I SET \"setting\" = 1",
                                     "UPDATE %I.%I SET %I = 1",
                                     "UPDATE %I SET (setting) = ROW(1)",
                                     "WITH w AS (UPDATE %I SET setting = 1) SELECT",
                                     "DELETE FROM pg_catalog.%I",
                                     "TABLE t; TABLE %I",
                                     "DROP TABLE %I"}) {
        INFO(format);
        CHECK_FALSE(executing("format($q$" + format + "$q$, a, b, c)").is_complete);
    }
    for (const auto* const text :
         {"format(a, b)", "format('TABLE ' || a)", "s.format('TABLE t')", "pg_catalog."})
        CHECK_FALSE(executing(text).is_complete);
}
