#include "routing/sql/condense.hpp"

#include "routing/sql/analyze.hpp"
#include "test/unit/routing/sql/facts_dump.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <array>
#include <random>

using namespace pgtorii::routing;

namespace {

/// Removes duplicate names before a comparison, since condensing may change how often one occurs.
query_facts without_repeated_names(query_facts facts)
{
    for (auto& each : facts.statements) {
        for (auto* const names :
             {&each.relations, &each.functions, &each.operators, &each.targets}) {
            std::ranges::sort(*names);
            names->erase(std::ranges::unique(*names).begin(), names->end());
        }
    }
    return facts;
}

}  // namespace

TEST_CASE("Data does not lengthen a condensed statement")
{
    std::string rows = "(0, '', now())";
    for (int i = 0; i < 10'000; ++i)
        rows += i % 2 == 0 ? ", (-5, NULL, now())" : ", (1.5, E'\\';', now())";
    CHECK(condense("INSERT INTO t VALUES " + rows + "; COMMIT;;", 200).size() == 2);
    for (const auto* const sql :
         {"SELECT 'open", "SELECT (1", "SELECT U&\"a\"", "SELECT a, b, c, d, e, f, g"})
        CHECK(condense(sql, 20).empty());
}

TEST_CASE("A condensed text has the facts of the original")
{
    constexpr auto frames = std::to_array(
        {"SELECT @ FROM t", "SELECT * FROM t WHERE a IN (@) FOR SHARE", "INSERT INTO t VALUES (@)",
         "UPDATE s.t SET a = ARRAY[@]", "WITH d AS (DELETE FROM u) SELECT coalesce(@)",
         "BEGIN /*@*/", "SELECT @ INTO n", "SET a.b = 1 /*@*/"});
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
                                          "(TABLE v)",
                                          "t.c",
                                          "1 ### 2",
                                          "nextval('s')",
                                          "set_config('a.b', 'c', true)",
                                          "current_setting('in_hot_standby')",
                                          "a[1:2]",
                                          "DEFAULT",
                                          "1 -- ,\n",
                                          "interval '1' day"});
    std::minstd_rand random{Catch::rngSeed() + 53};
    analyzer whole{{}};
    analyzer condensing{{.condense_bytes_min = 0}};
    int condensed_count = 0;
    for (int round = 0; round < 1000; ++round) {
        std::string sql;
        for (auto count = random() % 3 + 1; count > 0; --count) {
            std::string list = "0";
            for (int run = 0; run < 3; ++run) {
                const auto* const item = items.at(random() % items.size());
                for (auto times = random() % 15; times > 0; --times) list.append(",").append(item);
            }
            sql += frames.at(random() % frames.size());
            sql.replace(sql.find('@'), 1, list).append(count > 1 || round % 2 == 0 ? "; " : "");
        }
        INFO(sql);
        const auto facts = condensing.analyze(sql);
        condensed_count += facts.first().fingerprint != 0 ? 1 : 0;
        REQUIRE(dump(without_repeated_names(facts)) ==
                dump(without_repeated_names(whole.analyze(sql))));
    }
    CHECK(condensed_count > 200);
}
