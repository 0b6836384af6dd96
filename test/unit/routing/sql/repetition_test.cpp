#include "routing/sql/analyze.hpp"
#include "routing/sql/repetition.hpp"
#include "test/unit/routing/sql/facts_dump.hpp"
#include "test/unit/routing/sql/repeated.hpp"

#include "test/unit/rounds.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <array>
#include <random>
#include <string>
#include <vector>

using namespace pgtorii::routing;
using pgtorii::test::repeated;

namespace {

/// Blanks out the repetitions, and collapses each run of spaces.
std::string without_repetitions(std::string sql)
{
    const auto size = sql.size();
    blank_repetitions(sql);
    REQUIRE(sql.size() == size);
    std::string left;
    for (const char c : sql) {
        if (c != ' ' || (!left.empty() && left.back() != ' ')) left += c;
    }
    return left;
}

/// Returns a dump of the facts, with duplicate names removed.
std::string unique_facts(query_facts facts)
{
    for (auto& each : facts.statements.edit()) {
        for (auto* const names : {&each.relations, &each.functions, &each.operators,
                                  &each.cast_types, &each.targets, &each.executed}) {
            std::ranges::sort(*names);
            const auto [first, last] = std::ranges::unique(*names);
            names->erase(first, last);
        }
    }
    return dump(facts);
}

}  // namespace

TEST_CASE("A long text is parsed without its repetitions")
{
    for (const auto* unit : {", 7", ", 'it''s'", ", -7.5", ", $1", ", NULL", ", E'\\n'"}) {
        INFO(unit);
        const auto text = "SELECT * FROM t WHERE a IN (1" + repeated(unit, 5'000) + ") FOR SHARE";
        const auto left = without_repetitions(text);
        CHECK(left.size() < 2'000);
        CHECK(left.ends_with(") FOR SHARE"));
        CHECK(analyze(text, {})->is_parsed);
        CHECK(analyze(text, {})->first().has_row_lock);
    }
    for (const auto* unit : {"(1, 'a', now(), '{}'::jsonb, NULL), ", "(DEFAULT, ARRAY[1, 2]), "}) {
        INFO(unit);
        const auto text = "INSERT INTO t VALUES " + repeated(unit, 1'500) + "(f())";
        CHECK(without_repetitions(text).size() < 6'000);
        const auto facts = analyze(text, {});
        CHECK(facts->first().kind == statement_kind::insert);
        CHECK(facts->first().functions.back() == "f");
    }
    const auto update = "UPDATE t SET a = CASE" + repeated(" WHEN (b = 1) THEN 'x'", 2'000) +
                        " ELSE g() END WHERE b = 1" + repeated(" OR b = 2", 2'000);
    CHECK(without_repetitions(update).size() < 5'000);
    CHECK(analyze(update, {})->first().functions == std::vector<std::string>{"g"});
}

TEST_CASE("List items that differ in more than constants are kept")
{
    const auto many = repeated("1, ", 3'000);
    for (const std::string last : {"f()", "(SELECT a FROM u)", "nextval('s')", "a @+@ b"}) {
        for (const auto& text : {"SELECT 1 IN (" + many + last + ", 1)",
                                 "SELECT 1 WHERE 1 IN (" + many + "1) OR " + last + " OR true"}) {
            CHECK(without_repetitions(text).find(last) != std::string::npos);
        }
    }
    SECTION("names that an earlier statement has used are kept")
    {
        const auto facts = analyze(repeated("SELECT 1 FROM a, b, c; ", 300), {});
        REQUIRE(facts->statements.size() == 300);
        for (const auto& each : facts->statements) CHECK(each.relations.size() == 3);
    }
    SECTION("short lists are kept, because function arguments are positional")
    {
        const auto call = "set_config('a.b', 'c', false)";
        CHECK(without_repetitions(std::string{"SELECT "} + call) == std::string{"SELECT "} + call);
        const auto list = "SELECT 1 IN (" + repeated("1, ", 98) + "1)";
        CHECK(without_repetitions(list) == list);
    }
}

TEST_CASE("A shortened text has the same facts as the full text")
{
    // The reference analyzer parses the full text.
    analyze_limits all;
    all.tokens_max = all.tokens_whole = 1'000'000;
    analyzer whole(all);
    analyzer shorter({});
    const std::vector<std::string> items{
        "1",
        "'a'",
        "NULL",
        "-1",
        "f(1)",
        "f(2, 3)",
        "a",
        "b + 1",
        "(1, 2)",
        "(1, f())",
        "ARRAY[1]",
        "CASE WHEN a = 1 THEN 2 WHEN a = 3 THEN 4 ELSE 5 END",
        "'x'::mood",
        "(SELECT 1 FROM u)",
        "a OR 1 = 2 OR 1 = 3",
        "x BETWEEN 1 AND 2",
        "g(VARIADIC ARRAY[1, 2])",
        "\"t\".\"a\"",
        "(SELECT max(a) FROM v WHERE b = 1 OR b = 2 ORDER BY 1, 2)",
        "$tag$ , $tag$",
        "a /* , */"};
    std::mt19937 random(7);
    const auto upto = [&random](std::size_t limit) { return random() % limit; };
    for (int round = 0; round < pgtorii::test::rounds(300); ++round) {
        const char* const separator = std::array{" OR ", " AND ", ", ", ", "}[upto(4)];
        // Few kinds of items, so that they repeat.
        const auto first = upto(items.size());
        const auto kinds = 1 + upto(4);
        std::string list = items[first];
        for (auto left = 300 + upto(300); left > 0; --left) {
            list += separator + items[(first + upto(kinds)) % items.size()];
        }
        const std::vector<std::string> texts{
            "SELECT " + list, "SELECT 1 FROM t WHERE a IN (" + list + ") AND h()",
            "INSERT INTO t VALUES (" + list + "), (" + list + ") ON CONFLICT DO NOTHING",
            "SELECT k((" + list + ")); UPDATE w SET a = 1"};
        const auto& text = texts[upto(texts.size())];
        INFO("round " << round << ": " << text.substr(0, 300));
        const auto expected = whole.analyze(text);
        REQUIRE(expected.is_parsed);
        REQUIRE(unique_facts(shorter.analyze(text)) == unique_facts(expected));
    }
}
