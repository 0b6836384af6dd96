#include "routing/sql/analyze.hpp"

#include <catch2/catch.hpp>
#include <pg_query.h>

#include <string>
#include <string_view>
#include <vector>

using namespace pgtorii::routing;

using names = std::vector<std::string>;

#if PG_VERSION_NUM >= 170000
TEST_CASE("Reads in the syntax of PostgreSQL 16 and 17 are recognized")
{
    for (const char* sql :
         {"SELECT * FROM (SELECT a FROM t)",
          "SELECT 'ä', a FROM u, (SELECT a FROM t WHERE b) WHERE c",
          "SELECT * FROM (SELECT * FROM (SELECT a FROM t))WHERE a",
          "SELECT * FROM (VALUES (1), (2)), t",
          "SELECT * FROM (SELECT a FROM t WHERE b = ')' /* ) */) JOIN (SELECT 1) ON true;",
          "SELECT 1_000 FROM t", "SELECT a FROM t WHERE b IN (0xFF, 0b11, 0o17, -1_000.5, 1_0e3)",
          "EXPLAIN SELECT * FROM (SELECT a FROM t)"}) {
        INFO(sql);
        const auto facts = analyze(sql, {});
        REQUIRE(facts->is_parsed);
        CHECK(facts->first().is_read);
        CHECK(facts->first().relations.back() == "t");
    }
    SECTION("row locks and function calls are recognized too")
    {
        const auto facts = analyze("SELECT * FROM (SELECT a FROM t FOR UPDATE)", {});
        CHECK(facts->first().has_row_lock);
        CHECK(analyze("SELECT * FROM (SELECT f(1_0))", {})->first().functions ==
              std::vector<std::string>{"f"});
    }
}

TEST_CASE("The type after RETURNING, and that of a table function's column, counts as a cast")
{
    CHECK(analyze("SELECT json_value(a, '$' RETURNING d)", {})->first().cast_types == names{"d"});
    CHECK(analyze("SELECT * FROM json_table(a, '$' COLUMNS (x s.d)) j", {})->first().cast_types ==
          names{"s.d"});
}
#endif

TEST_CASE("A keyword of a newer server is also treated as a name, as on an older one")
{
    for (const std::string name : {"json_array", "json_object", "json_scalar", "json_arrayagg"}) {
        const auto facts = analyze("SELECT " + name + "(a)", {});
        CHECK(facts->first().functions == names{name});
        CHECK(facts->first().asks_functions);
    }
    for (const std::string name : {"json_value", "json_query", "json_exists"})
        CHECK(analyze("SELECT " + name + "(a, b)", {})->first().functions == names{name});
    CHECK(analyze("SELECT * FROM system_user", {})->first().relations == names{"system_user"});
    CHECK(analyze("SELECT system_user", {})->first().tells_moment);
    CHECK_FALSE(analyze("SELECT v*100from t", {})->is_parsed);
}

TEST_CASE("Fields and operator symbols may be calls")
{
    const auto facts =
        analyze("SELECT a, t.b, s.t.c, (x).d[1], t.* FROM t JOIN u USING (i) WHERE t.b < 1", {});
    CHECK(facts->first().fields == shared_names{names{"b", "c", "d", "t"}});
    CHECK(facts->first().symbols == names{"<", "="});
    CHECK(analyze("SELECT 1 FROM t x FOR UPDATE OF x", {})->first().relations == names{"t"});
}

TEST_CASE("A function whose search_path names pg_temp is no temporary object")
{
    for (const char* sql : {"CREATE FUNCTION f() RETURNS int SET search_path = s, pg_temp AS ''",
                            "ALTER ROLE r SET search_path = pg_temp"}) {
        INFO(sql);
        CHECK(analyze(sql, {})->first().changes_schema);
    }
}

TEST_CASE("Invalid SQL stays unparsed")
{
    for (const char* sql :
         {"SELECT * FROM (SELECT 1", "SELECT * FROM (SELECT 1) (", "SELECT 1 +",
          "SELECT 1_000 2_000 3_000", "SELECT 1x,", "SELECT * FROM (VALUES (1)) )"}) {
        INFO(sql);
        CHECK_FALSE(analyze(sql, {})->is_parsed);
    }
}
