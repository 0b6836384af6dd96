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

TEST_CASE("only the column pid of a system view is a filter")
{
    // In each statement, 7 must be found and 9 must not.
    for (const auto* const sql : {
             "SELECT * FROM pg_locks WHERE pid = 7",
             "SELECT * FROM pg_catalog.pg_stat_activity WHERE pg_stat_activity.pid <> 7",
             "SELECT * FROM pg_locks l JOIN pg_class c ON c.oid = l.relation WHERE pid IN (7)",
             "SELECT * FROM pg_locks JOIN pg_stat_activity USING (pid) WHERE 7 = pid",
             "SELECT * FROM t JOIN pg_locks l ON l.pid = 7 AND t.pid = 9",
             "SELECT * FROM t LEFT JOIN pg_locks l USING (pid) WHERE pid = 9 OR l.pid = 7",
             "SELECT * FROM t NATURAL JOIN pg_locks l WHERE pid = 9 OR l.pid = 7",
             "SELECT * FROM pg_locks WHERE pid = 7 AND EXISTS (SELECT FROM t WHERE pid = 9)",
             "SELECT * FROM pg_locks a WHERE a.pid = 7 AND EXISTS (SELECT FROM t a WHERE a.pid = "
             "9)",
             "SELECT * FROM pg_locks a WHERE EXISTS (SELECT FROM t WHERE a.pid = 7 AND 9 = t.pid)",
             "SELECT pid = 9 FROM t UNION SELECT pid = 7 FROM pg_locks",
             "SELECT * FROM (SELECT * FROM pg_locks) s, (TABLE t) u WHERE s.pid = 7 AND u.pid = 9",
             "SELECT * FROM (SELECT 1 AS pid FROM pg_locks WHERE pid = 7) s WHERE pid = 9",
             "SELECT * FROM (VALUES (1)) v (pid), pg_locks l WHERE v.pid = 9 AND l.pid = 7",
             "SELECT * FROM app.pg_locks a, pg_locks b WHERE a.pid = 9 AND b.pid = 7",
             "WITH w AS (SELECT pid FROM pg_locks) SELECT * FROM w WHERE pid = ANY (ARRAY[7])",
             "WITH pg_locks AS (TABLE t) SELECT pg_blocking_pids(7) FROM pg_locks WHERE pid = 9",
             "WITH d AS (DELETE FROM t WHERE pid = 9) SELECT FROM pg_locks WHERE pid = 7",
         }) {
        CAPTURE(sql);
        const auto filters = find_process_ids(sql).filters;
        REQUIRE(filters.size() == 1);
        CHECK(filters.front().process.value == 7);
    }
}
