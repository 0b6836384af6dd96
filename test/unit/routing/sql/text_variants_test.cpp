// Queries that differ only in comments and IN lists share one cached analysis (`query_facts`),
// which must equal a fresh one.

#include "routing/sql/fact_cache.hpp"
#include "routing/sql/statement_scan.hpp"
#include "test/unit/routing/sql/checked_cache.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <array>
#include <initializer_list>
#include <random>
#include <string>
#include <string_view>

using namespace pgtorii::routing;

namespace {

/// Fills in a form: # is the inside of a comment, @ a list, ~ a list with casts, ? a parameter.
/// With `is_hostile`, comments and lists also get parts that change the meaning of the text.
class variant_maker {
public:
    variant_maker(unsigned seed, bool is_hostile) : random_(seed), is_hostile_(is_hostile) {}

    std::string fill(std::string_view form)
    {
        parameters_ = 0;
        std::string text;
        for (const char c : form) {
            switch (c) {
            case '#': text += comment(); break;
            case '@': text += list(false); break;
            case '~': text += list(true); break;
            case '?': text += parameter(); break;
            default: text += c;
            }
        }
        return text;
    }

private:
    std::string pick(std::initializer_list<std::string_view> parts)
    {
        return std::string{parts.begin()[random_() % parts.size()]};
    }
    bool deviates() { return is_hostile_ && random_() % 8 == 0; }
    std::string parameter() { return "$" + std::to_string(++parameters_); }

    std::string comment()
    {
        std::string text;
        for (auto count = random_() % 5; count > 0; --count) {
            text += deviates() ? pick({"*/",
                                       "/*",
                                       "*",
                                       "/",
                                       "\n",
                                       "\r",
                                       "\x06",
                                       {"\0", 1},
                                       "*/; DELETE FROM u /*",
                                       "\n FOR UPDATE --",
                                       "*/ + f() /*"})
                               : pick({"a", "17", "'", "\"", "\\", "$$", ";", "--", "\xE4", "float",
                                       " /* b */ ", " * ", " / ", " IN (1)"});
        }
        return text;
    }

    std::string item(bool has_cast)
    {
        if (deviates()) {
            return pick({"", "f(1)", "-$1", "-'a'", "-1::mood", "1::other", "'t'::regclass", "a.b",
                         "SELECT 1 FROM u", "1 2", "1\v", "'a\\'", "1) OR g(2", "1a", "--1",
                         "1::"});
        }
        if (!has_cast && random_() % 6 == 0) return "-5";
        const auto value = random_() % 2 == 0
                               ? parameter()
                               : pick({"0", "42", "1.5e3", "99999999999", "''", "'a'', /* )'"});
        return has_cast ? value + "::mood" : value;
    }

    std::string list(bool has_cast)
    {
        auto text = item(has_cast);
        for (auto count = random_() % 50 == 0 ? 600 : random_() % 5; count > 0; --count) {
            text += pick({",", ", ", " ,\n"});
            text += item(has_cast);
        }
        return text;
    }

    std::mt19937 random_;
    bool is_hostile_;
    int parameters_ = 0;
};

constexpr std::string_view forms_parsed_once[] = {
    "SELECT a.aid FROM accounts a WHERE a.aid = 7 LIMIT 21 /*#*/;",
    "/*#*/ SELECT a FROM t WHERE b NOT/*#*/IN (@) --#",
    " --#\nSELECT a FROM t WHERE b = ? AND c in(@) AND d IN ( ~ ) LIMIT ?",
    "SELECT position('a' IN (@)), s.in(@), 1-/*#*/2, 3*/*#*/4",
    "INSERT INTO t VALUES (?, 'a') /*#*/",
    "UPDATE t SET a = ? WHERE b IN (@) AND c = ? /*#*/",
    "DELETE FROM t WHERE a IN (~) --#",
    "CALL p('a') /*#*/",
    "BEGIN /*#*/",
    "/*#*/COMMIT",
    "/*#*/",
    "SET LOCAL a.b = 'c' /*#*/",
    "SELECT set_config(?, ?, true), nextval('s') /*#*/",
    "SELECT E'\\'/*', $$--$$, \"\xC3\xA4\"::float /*#*/ FROM t",
    "SELECT current_setting('in_hot' --#\n'_standby')",
    "PREPARE p AS /*#*/ SELECT 1",
    "no SQL /*#*/",
    "BEGIN /*#*/; SET a = 1 --#\n; SELECT 2",
    "SELECT 1 IN (@); SET a = 1",
    "INSERT INTO t VALUES (@), (@ , ~),(@) --#",
    "SELECT ARRAY[@], array [~]",
};

constexpr std::string_view forms_parsed_again[] = {
    "SELECT 1 IN (@), set_config('a.b', ?, true) /*#*/",
    "EXPLAIN (ROUTE) SELECT 1 /*#*/",
    "SET a.b = '/*#*/'",
    "SELECT 1 FROM \"/*#*/\"",
    "SELECT set_config('a.b', $q$/*#*/$q$, false)",
    "SELECT set_config('a.b', E'c'\n'\\' /*#*/', false)",
    "SELECT nullif(@), min(~) FROM t JOIN (@) u ON true",
};

}  // namespace

TEST_CASE("Another comment or IN list costs no parse and no memory")
{
    constexpr unsigned seed = 20'261'227;
    variant_maker maker(seed, false);
    checked_cache known;
    for (const auto form : forms_parsed_once) {
        INFO("seed " << seed << ", " << form);
        const auto first = known.find(maker.fill(form));
        CHECK(first->is_parsed == !form.starts_with("no SQL"));
        const auto bytes = known.cache.bytes();
        // The pointers must be equal: the catalog cache identifies a query by the address of its
        // facts.
        for (int i = 0; i < 100; ++i) REQUIRE(known.find(maker.fill(form)) == first);
        CHECK(known.cache.bytes() == bytes);
    }
    const auto several = known.find("BEGIN /* 1 */; SET a = 1");
    CHECK(known.find("BEGIN /* 2 */; SET a = 1") == several);
}

TEST_CASE("No comment or list gives a text the facts of another")
{
    const unsigned seed = 20'261'228 + Catch::rngSeed();
    INFO("seed " << seed);
    variant_maker maker(seed, true);
    checked_cache known;
    int hit_count = 0;
    const auto check = [&](std::string_view form) {
        const auto parses = known.parses.get();
        known.find(maker.fill(form));
        hit_count += known.parses.get() == parses ? 1 : 0;
    };
    for (int i = 0; i < 300; ++i) {
        std::ranges::for_each(forms_parsed_once, check);
        std::ranges::for_each(forms_parsed_again, check);
    }
    CHECK(hit_count > 2'000);
    CHECK(known.parses.get() > 1'000);
}

TEST_CASE("Similar texts with different facts are kept apart")
{
    checked_cache known;
    for (const char* sql :
         {"SELECT 1-/**/\n2", "SELECT 1---\n2", "SELECT current_setting('a' --\n'b')",
          "SELECT current_setting('in_hot' --\n'_standby')", "SELECT 'a' INTO t",
          "SELECT 'pg_temp' INTO t", "CALL p('a')", "CALL p('SET a.b = 1')", "BEGIN /**/",
          "BEGIN \x06", "BEGIN /*a*/"}) {
        for (int i = 0; i < 3; ++i) known.find(sql);  // a parse, then both kinds of cache hit
    }
    const auto first = known.find("SELECT 1 IN ($1), set_config($2, $3, true)");
    CHECK(known.find("SELECT 1 IN ($1), set_config($3, $2, true)") != first);
}

TEST_CASE("Only what is left in the key counts against the bounds of the parser")
{
    const auto is_parsed = [](const analyze_limits& bounds, const std::string& sql) {
        return fact_cache::analyze_once(sql, bounds)->is_parsed;
    };
    const auto list_of = [](const std::string& prefix, int count) {
        std::string sql = "SELECT current_setting('a.b') IN (0";
        for (int i = 1; i < count; ++i) sql += "," + prefix + std::to_string(i);
        return sql + ")";
    };
    CHECK(is_parsed({.bytes_max = 20}, "SELECT 1 /* a longer comment */"));
    CHECK_FALSE(is_parsed({.bytes_max = 20}, "SELECT a_longer_column"));
    CHECK(is_parsed({.tokens_max = 50}, list_of("", 50)));
    CHECK_FALSE(is_parsed({.tokens_max = 50}, list_of("a", 50)));
    CHECK(is_parsed({}, list_of("", 110'000)));
    CHECK_FALSE(is_parsed({}, list_of("a", 11'000)));
}

TEST_CASE("Generated batches with long lists have the facts of their whole text")
{
    constexpr auto frames = std::to_array(
        {"SELECT @ FROM t", "SELECT * FROM t WHERE a IN (@) FOR SHARE", "INSERT INTO t VALUES (@)",
         "INSERT INTO t VALUES (1, now()), (@), (NULL)", "UPDATE s.t SET a = ARRAY[@]",
         "WITH d AS (DELETE FROM u) SELECT coalesce(@)",
         "SELECT a NOT IN (SELECT @, x, 1 FROM y, x)",
         "SELECT FROM t AS values (a), (SELECT @, x, 1 FROM y, x, z) s",
         "SELECT s.values(@), (t.*) FROM t", "SELECT ARRAY[[1, 2], [@]]", "BEGIN /*@*/",
         "SELECT @ INTO n", "SET a.b = 1 /*@*/", "CALL p(ARRAY[@])"});
    constexpr auto items = std::to_array({"1",
                                          "22 ",
                                          "-3.5e1",
                                          "'a;'",
                                          "NULL",
                                          "$2",
                                          "$$,$$",
                                          "'a'\n'b'",
                                          "f(1, 2)",
                                          "g(a := 1)",
                                          "1::d",
                                          "-1::d",
                                          "(TABLE v)",
                                          "t.c",
                                          "1 ### 2",
                                          "nextval('s')",
                                          "set_config('a.b', 'c', true)",
                                          "current_setting('in_hot_standby')",
                                          "a[1:2]",
                                          "DEFAULT",
                                          "1 -- ,\n",
                                          "interval '1' day",
                                          "\"a,)'1\"",
                                          "x IN (1, h())",
                                          "E'\\', 1'",
                                          "X'1F'"});
    const auto seed = Catch::rngSeed() + 53;
    INFO("seed " << seed);
    std::minstd_rand random{seed};
    checked_cache known;
    int composed_count = 0;
    for (int round = 0; round < 1000; ++round) {
        std::string sql;
        for (auto count = random() % 3 + 1; count > 0; --count) {
            std::string list = items.at(random() % items.size());
            for (int run = 0; run < 3; ++run) {
                const auto* const item = items.at(random() % items.size());
                for (auto times = random() % 15; times > 0; --times) list.append(",").append(item);
            }
            sql += frames.at(random() % frames.size());
            sql.replace(sql.find('@'), 1, list).append(count > 1 || round % 2 == 0 ? "; " : "");
        }
        const auto facts = known.find(sql);
        composed_count += facts->is_multi() && facts->first().text_length == 0 ? 1 : 0;
    }
    CHECK(composed_count > 200);
}

TEST_CASE("The continuation of an escape string hides no statement")
{
    const std::string sql = "SELECT E'a' -- b\n'\\' /* '; DELETE FROM t -- */ '";
    CHECK(analyze(sql, {})->statements.size() == 2);
    statement_scan scan;
    scan.read("SELECT E'a' -- b\n'\\''; DELETE FROM t -- '");
    CHECK_FALSE(scan.is_single());
}
