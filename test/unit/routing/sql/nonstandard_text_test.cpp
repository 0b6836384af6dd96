#include "routing/sql/nonstandard_text.hpp"

#include <catch2/catch.hpp>
#include <pg_query.h>

#include <array>
#include <random>
#include <string>

using namespace pgtorii::routing;

namespace {

constexpr text_rules with_escapes{.standard_conforming_strings = false};
constexpr text_rules in_sjis{.ascii_safe_encoding = false};

bool is_read(std::string_view sql, const text_rules& rules)
{
    fact_cache cache({}, {}, 1);
    cache.set_reads_nonstandard(true);
    cache.find_or_analyze(sql, {});  // a known text must get the same answer
    const auto facts = cache.find_or_analyze(sql, rules);
    if (facts->first().kind != statement_kind::unparsed) return true;
    CHECK((facts->first().effects_unknown && facts->runs_hidden_code));
    return false;
}

/// Returns the parse tree without the values of strings, or an empty string for a syntax error.
std::string shape_of(const std::string& sql, int options)
{
    const auto result = pg_query_parse_opts(sql.c_str(), options);
    std::string tree = result.error == nullptr ? result.parse_tree : "";
    pg_query_free_parse_result(result);
    constexpr std::string_view value = R"("sval":{)";
    for (auto at = tree.find(value); at != std::string::npos; at = tree.find(value, at + 1))
        tree.erase(at + 1, tree.find('}', at) - at);
    return tree;
}

}  // namespace

TEST_CASE("Without standard strings, a text is read unless an escape matters")
{
    for (const auto* const sql :
         {"SELECT 'é' FROM é", R"(SELECT 'a\\b' /* \' */)", R"(SELECT E'it\'s')",
          R"(BEGIN; INSERT INTO t VALUES ('\101'); COMMIT)", R"(PREPARE p AS SELECT 'a\\')",
          R"(EXECUTE p('\n'))", R"(SET app.v = 'a\\b')", "SET search_path = 'é'",
          R"(SET DateStyle = 'ISO'; SELECT '\101')", R"(EXPLAIN (ROUTE) SELECT '\101')"}) {
        INFO(sql);
        CHECK(is_read(sql, with_escapes));
    }
    for (const auto* const sql :
         {R"(SELECT 'a\')", R"(SELECT 'a\' --'; DELETE FROM t)",
          R"(SELECT 'a\''; DELETE FROM t --')", R"(SET search_path = 'pg\137temp')",
          R"(SELECT 1; SET DateStyle = '\111SO')", R"(SELECT set_config('app.v', '\101', false))",
          R"(SELECT current_setting('p\157rt'))",
          R"(PREPARE p AS SELECT set_config('r\157le', 'a', false))", R"(CALL p('s\145t a.b = 1'))",
          R"(DO $$BEGIN PERFORM '\' --'; DELETE FROM t;$$)"}) {
        INFO(sql);
        CHECK_FALSE(is_read(sql, with_escapes));
    }
}

TEST_CASE("In an encoding like SJIS, a text is read unless a second byte matters")
{
    for (const auto* const sql : {R"(SELECT 'a\', E'\'')", "SELECT '\x95\\' /* \x95\\ */",
                                  "EXECUTE p('\x82\xA0')", "SET search_path = '\x95\\'"}) {
        INFO(sql);
        CHECK(is_read(sql, in_sjis));
    }
    CHECK(is_read("SELECT '\x95\\'", {false, false}));
    for (const auto* const sql :
         {"SELECT E'\x95\\' --'", "SELECT E'\x95\\'; DELETE FROM t --'", "SELECT E'\xB1\\' --'",
          "SELECT E'\xB1\x95\\' --'", "SELECT E'\x81\x5F' --'; DELETE FROM t",
          "SELECT '\xA5' --'; DELETE FROM t", "TABLE \x83\x41", "TABLE \"\x95\\\"",
          "SELECT $\x82\xA0$ a $\x82\xA0$", "SELECT set_config('app.v', '\x95\\', false)"}) {
        INFO(sql);
        CHECK_FALSE(is_read(sql, in_sjis));
    }
}

TEST_CASE("A text with standard tokens has one parse tree, whatever standard_conforming_strings is")
{
    constexpr std::array pieces{"'",  "'",   "'",    "\\",   "\\",        "\\'", "''",
                                "a",  ", '", ", E'", "\n",   " ",         "--",  "/*",
                                "*/", "$$",  "\"",   ", N'", "; SELECT '"};
    std::mt19937 random{1};  // NOLINT(*-msc*): the test must be repeatable
    int compared_count = 0;
    for (int i = 0; i < 100'000; ++i) {
        std::string sql = "SELECT '";
        for (auto left = 1 + random() % 8; left > 0; --left)
            sql += pieces.at(random() % pieces.size());
        if (!sql.contains('\\') || !has_standard_tokens(sql, with_escapes)) continue;
        const auto shape = shape_of(sql, 0);
        compared_count += shape.empty() ? 0 : 1;
        INFO(sql);
        REQUIRE(shape_of(sql, PG_QUERY_DISABLE_STANDARD_CONFORMING_STRINGS) == shape);
    }
    CHECK(compared_count > 500);
}
