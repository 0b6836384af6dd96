// Compares the tree height that is estimated from tokens with that of libpg_query's parse tree.
#include "routing/sql/text_outline.hpp"

#include "test/unit/rounds.hpp"

#include <catch2/catch.hpp>
#include <pg_query.h>

#include <algorithm>
#include <random>
#include <string>
#include <string_view>
#include <vector>

using namespace pgtorii::routing;

namespace {

/// How deep the tree nests, by its brackets. Returns 0 if the text is no SQL.
std::size_t parse_tree_depth(const std::string& sql)
{
    const auto result = pg_query_parse(sql.c_str());
    const std::string tree = result.error ? "" : result.parse_tree;
    pg_query_free_parse_result(result);
    std::size_t depth = 0;
    std::size_t deepest = 0;
    bool is_quoted = false;
    for (std::size_t i = 0; i < tree.size(); ++i) {
        const char c = tree[i];
        if (c == '\\') {
            ++i;
        } else if (c == '"') {
            is_quoted = !is_quoted;
        } else if (!is_quoted && (c == '{' || c == '[')) {
            deepest = std::max(deepest, ++depth);
        } else if (!is_quoted && (c == '}' || c == ']')) {
            --depth;
        }
    }
    return deepest;
}

/// A grammar for random SQL. `#` stands for a value, `?` for a condition and `@` for a query.
const std::vector<std::string> values{
    "1",
    "a",
    "(#)",
    "- #",
    "# + #",
    "# || # || #",
    "#::int",
    "#[#]",
    "f(#, #)",
    "f(# ORDER BY #, #)",
    "f(#) FILTER (WHERE ?)",
    "f(#) WITHIN GROUP (ORDER BY #)",
    "f(#) OVER (PARTITION BY # ORDER BY # ROWS BETWEEN 1 PRECEDING AND CURRENT ROW)",
    "CASE WHEN ? THEN # WHEN ? THEN # ELSE # END",
    "CASE # WHEN # THEN # END",
    "(@)",
    "ARRAY[#, #]",
    "ARRAY(@)",
    "(#, #)",
    "(# COLLATE \"C\")",
    "(# AT TIME ZONE #)",
    "COALESCE(#, #)",
    "a.between",
};

const std::vector<std::string> conditions{
    "a",
    "# = #",
    "? AND ?",
    "? OR ?",
    "NOT ?",
    "(?)",
    "# IS NULL",
    "(#) IS NULL IS NULL IS NOT NULL",
    "# BETWEEN # AND #",
    "(#) BETWEEN (#) AND (#) IS NULL",
    "(#) BETWEEN (#) AND (#) IS NULL BETWEEN 1 AND 2 IS NULL",
    "(#) IS DISTINCT FROM NOT ?",
    "# IN (#, #, #)",
    "# IN (@)",
    "EXISTS (@)",
    "(#) LIKE ALL (ARRAY[#])",
};

const std::vector<std::string> queries{
    "SELECT #",
    "SELECT #, # FROM t WHERE ? GROUP BY #, # HAVING ? ORDER BY # LIMIT # OFFSET #",
    "SELECT # FROM t JOIN u ON ? LEFT JOIN v ON ? CROSS JOIN w",
    "SELECT # FROM t JOIN (u JOIN v ON ?) USING (a)",
    "SELECT # FROM (@) x, LATERAL (@) y",
    "SELECT # UNION ALL SELECT # UNION SELECT #",
    "(@) EXCEPT (@) INTERSECT (@)",
    "WITH x AS (@), y AS (@) SELECT # FROM x",
    "VALUES (#, #), (#, #)",
    "SELECT # AS end, # AS where FROM t",
};

/// Expands placeholders at random until the text reaches `size`, and then with the shortest rules.
std::string random_nested_query(std::mt19937& random, std::size_t size)
{
    // Each text uses only a few grammar rules, so that some of them nest deeply.
    const auto some_of = [&random](const std::vector<std::string>& all) {
        std::vector<std::string> found;
        for (int i = 0; i < 3; ++i) found.push_back(all[random() % all.size()]);
        return found;
    };
    const auto values_now = some_of(values);
    const auto conditions_now = some_of(conditions);
    const auto queries_now = some_of(queries);
    std::string text = "@";
    const bool is_last = random() % 2 == 0;
    for (;;) {
        const auto at = is_last ? text.find_last_of("#?@") : text.find_first_of("#?@");
        if (at == std::string::npos) return text;
        const auto& rules = text[at] == '#'   ? values_now
                            : text[at] == '?' ? conditions_now
                                              : queries_now;
        const auto& shortest = text[at] == '#'   ? values[0]
                               : text[at] == '?' ? conditions[0]
                                                 : queries[0];
        const bool is_grown = text.size() > size;
        text.replace(at, 1, is_grown ? shortest : rules[random() % rules.size()]);
    }
}

}  // namespace

TEST_CASE("No parse tree is higher than the estimate from its text")
{
    // One level of the tree opens at most this many brackets.
    constexpr std::size_t brackets_of_level = 4;
    constexpr std::size_t brackets_of_all = 20;
    std::mt19937 random(11);
    int parsed = 0;
    std::size_t deepest = 0;
    for (int round = 0; round < pgtorii::test::rounds(4'000); ++round) {
        const auto text = random_nested_query(random, random() % 3'000);
        const auto estimated = outline(text, {}).height;
        if (estimated > analyze_limits{}.height_max) continue;
        const auto found = parse_tree_depth(text);
        if (found == 0) continue;
        ++parsed;
        deepest = std::max(deepest, found);
        INFO("round " << round << ": " << text.substr(0, 500));
        REQUIRE(found <= brackets_of_level * estimated + brackets_of_all);
    }
    CHECK(parsed > pgtorii::test::rounds(1'000));
    CHECK(deepest > 200);
}
