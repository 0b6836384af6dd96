#include "routing/sql/normalize.hpp"

#include "config/text/odd_character.hpp"
#include "routing/sql/analyze.hpp"

#include <catch2/catch.hpp>
#include <pg_query.h>

#include <string>

using namespace pgtorii;
using namespace pgtorii::routing;

TEST_CASE("Ordinary statements are normalized as libpg_query does it")
{
    const auto* const sql =
        GENERATE("SELECT a, 1.5e3 FROM t WHERE b = 'it''s' AND c IN (1, 2, 3) LIMIT 10",
                 "SELECT * FROM t WHERE a = $2 AND b = 7 AND c IS NOT TRUE AND d = false",
                 "INSERT INTO t (a, \"B 1\") VALUES (1, $x$a$x$), (2, E'\\'')",
                 "UPDATE t1 SET a=a+1, b=E'x' WHERE c > interval '1 day'",
                 "SELECT a, count(*) FROM t GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 5",
                 "DELETE FROM t WHERE a IS NULL AND b = B'101'");
    const auto theirs = pg_query_normalize(sql);
    REQUIRE(theirs.error == nullptr);
    const std::string expected = theirs.normalized_query;
    pg_query_free_normalize_result(theirs);
    CHECK(normalize(sql) == expected);
}

TEST_CASE("No literal and no comment survives normalization")
{
    const auto [sql, expected] = GENERATE(table<std::string, std::string>({
        {"/* secret */ SELECT\n\t1 -- secret\n;", "SELECT $1"},
        {"COMMENT ON TABLE t IS 'secret'", "COMMENT ON TABLE t IS $1"},
        {"NOTIFY jobs, 'secret'", "NOTIFY jobs, $1"},
        {"CREATE ROLE r PASSWORD'secret'", "CREATE ROLE r PASSWORD $1"},
        {"DO $a$ BEGIN PERFORM $$secret$$; END $a$", "DO $1"},
        {"SET app.token TO secret, \"secret\"", "SET app.token TO $1, $2"},
        {"ALTER ROLE r SET app.token = secret", "ALTER ROLE r SET app.token = $1"},
        {"SET work_mem = DEFAULT", "SET work_mem = DEFAULT"},
        {"SELECT 0x5ec4e7, 1_234_567.8_9, 1e1_0 AS a", "SELECT $1, $2, $3 AS a"},
        {"SELECT 'sec'\n'ret', U&'secret' UESCAPE '!'", "SELECT $1, $2 UESCAPE $3"},
        {"SELECT E'a\\''\n'\\' secret'", "SELECT $1"},
        {"SELECT 1 ORDER BY 4711", "SELECT $1 ORDER BY $2"},
        {"SELECT caf\xe9 FROM t", "SELECT caf? FROM t"},
    }));
    CHECK(normalize(sql) == expected);
}

TEST_CASE("A long text is cut between characters")
{
    std::string sql = "SELECT " + std::string(GENERATE(1U, 2U, 3U), 'a');
    for (int i = 0; i < 2000; ++i) sql += "\xe2\x82\xac";
    const auto text = normalize(sql);
    CHECK(text.size() <= normalized_bytes_max + 3);
    CHECK(text.ends_with("\xe2\x82\xac..."));
    CHECK(config::is_utf8(text));
}

TEST_CASE("A fingerprint ignores literals, comments and the length of lists")
{
    analyzer reader{{}};
    const auto plain = reader.fingerprint("SELECT a FROM t WHERE b NOT IN (1)");
    std::string list = "SELECT a FROM t WHERE b NOT IN (0";
    std::string rows = "INSERT INTO t VALUES (0, 'a')";
    for (int i = 0; i < 5000; ++i) {
        list += ", " + std::to_string(i);
        rows += ", (" + std::to_string(i) + ", 'b')";
    }
    CHECK(plain != unparsed_fingerprint);
    CHECK(reader.fingerprint(list + ")") == plain);
    CHECK(reader.fingerprint("select a from t where b not /* c */ in ($1, $2)") == plain);
    CHECK(reader.fingerprint("SELECT a FROM u WHERE b NOT IN (1)") != plain);
    CHECK(reader.fingerprint(rows) == reader.fingerprint("INSERT INTO t VALUES ($1, $2)"));
}

TEST_CASE(
    "Fingerprinting rejects texts beyond the parser's limits, and finishes for those near them")
{
    analyzer reader{{}};
    const auto nested = [](int depth, std::string_view open, std::string_view close) {
        std::string sql = "SELECT ";
        for (int i = 0; i < depth; ++i) sql += open;
        sql += "a";
        for (int i = 0; i < depth; ++i) sql += close;
        return sql;
    };
    CHECK(reader.fingerprint("SELEC 1") == unparsed_fingerprint);
    CHECK(reader.fingerprint(nested(50'000, "b+", "")) == unparsed_fingerprint);
    CHECK(reader.fingerprint(nested(60, "f(b, ", ")")) != unparsed_fingerprint);
    CHECK(reader.fingerprint(nested(40, "(SELECT c, ", " FROM t, u)")) != unparsed_fingerprint);
}

TEST_CASE("A statement that would stall libpg_query's fingerprint gets a hash of its tokens")
{
    analyzer reader{{}};
    const auto nested = [](int depth, int width, std::string_view end = "") {
        std::string sql = "SELECT c";
        for (int i = 0; i < width; ++i) sql += ", c" + std::to_string(i);
        for (int i = 0; i < depth; ++i) sql.insert(0, "SELECT * FROM (").append(") t");
        return sql.append(end);
    };
    const auto has_tree_hash = [&](const std::string& sql, std::size_t statement_count) {
        const auto ours = reader.fingerprint(sql, sql.size() * statement_count);
        REQUIRE(ours != unparsed_fingerprint);
        const auto theirs = pg_query_fingerprint(sql.c_str());
        pg_query_free_fingerprint_result(theirs);
        return ours == theirs.fingerprint;
    };
    CHECK(has_tree_hash(nested(0, 7000), 1));
    CHECK(has_tree_hash(nested(0, 3), 2000));
    CHECK(has_tree_hash(nested(20, 100), 1));
    CHECK_FALSE(has_tree_hash(nested(20, 100), 50));
    CHECK_FALSE(has_tree_hash(nested(20, 1000), 1));

    const auto costly = [&](std::string_view end) {
        return reader.fingerprint(nested(20, 1000, end));
    };
    CHECK(costly(" WHERE c IN (1)") == costly(" WHERE /* x */ c IN ('a', -2, $1)"));
    CHECK(costly(" WHERE c = 1") != costly(" WHERE c < 1"));
    CHECK(costly(" WHERE c = 1") != costly(" WHERE d = 1"));
    CHECK(costly(" WHERE c = 'O'Brien and O'Hara'") == unparsed_fingerprint);
}
