#include "routing/sql/process_ids.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii::routing;

TEST_CASE("a signal call is found only if a result row proves its evaluation")
{
    for (const auto* const sql : {
             "SELECT pg_cancel_backend(7)",
             "select f(1, 2), pg_catalog.\"pg_cancel_backend\"(('7')::int) done FROM t;",
             "SELECT * FROM pg_terminate_backend(pid => 7, timeout => $1) AS result",
             "SELECT pg_cancel_backend(a.pid) FROM pg_stat_activity a WHERE pid = 7 AND b",
         }) {
        CAPTURE(sql);
        const auto uses = find_process_ids(sql);
        REQUIRE(uses.signals.size() == 1);
        CHECK(uses.signals.front().process.value == 7);
    }
    for (const auto* const sql : {
             "",
             "SELECT pg_cancel_backend(",
             "SELECT pg_cancel_backend(7 + 1)",
             "SELECT pg_cancel_backend(4294967303)",
             "SELECT app.pg_cancel_backend(7)",
             "SELECT pg_cancel_backend(7) OR true",
             "SELECT coalesce(true, x\x83], pg_cancel_backend(7), false)",
             "SELECT $\x81\xca$ $\xee\xf9$ -- $\x81\xca$, pg_cancel_backend(7)",
             "SELECT pg_cancel_backend(7)::own_type",
             "SELECT coalesce(true, pg_cancel_backend(7), false)",
             "SELECT pg_cancel_backend(7) FROM t GROUP BY ROLLUP (1)",
             "SELECT * FROM pg_cancel_backend(7) a RIGHT JOIN t ON false",
             "SELECT '\\', pg_cancel_backend(7) --'",
             "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE pid = 7 AND a OR b",
         }) {
        CAPTURE(sql);
        CHECK(find_process_ids(sql).signals.empty());
    }
}

TEST_CASE("only integer arguments of EXECUTE are inlined")
{
    CHECK(inline_arguments("EXECUTE p(7, '8');", "SELECT f($2, $1), '$1'") ==
          "SELECT f(8, 7), '$1'");
    CHECK(inline_arguments("EXECUTE p", "SELECT 1") == "SELECT 1");
    for (const auto* const sql : {"EXECUTE p", "EXECUTE p(1, 2)", "EXECUTE p(1 + 1)"})
        CHECK(inline_arguments(sql, "SELECT $1").empty());
}
