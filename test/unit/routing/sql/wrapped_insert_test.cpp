#include "routing/sql/analyze.hpp"

#include <catch2/catch.hpp>

#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::routing {
namespace {

query_facts_ptr find_or_create_with(std::string_view part, std::string_view replacement)
{
    std::string sql =
        R"(CREATE OR REPLACE FUNCTION pg_temp.testfunc(OUT response "s"."t", OUT )"
        R"(sequelize_caught_exception text) RETURNS RECORD AS $f$ BEGIN INSERT INTO "s"."t" )"
        R"(("id") VALUES (7) RETURNING * INTO response; EXCEPTION WHEN unique_violation THEN GET )"
        R"(STACKED DIAGNOSTICS sequelize_caught_exception = PG_EXCEPTION_DETAIL; END $f$ LANGUAGE )"
        R"(plpgsql; SELECT (testfunc.response)."id", testfunc.sequelize_caught_exception FROM )"
        R"(pg_temp.testfunc(); DROP FUNCTION IF EXISTS pg_temp.testfunc();)";
    return analyze(sql.replace(sql.find(part), part.size(), replacement), {});
}

TEST_CASE("Sequelize's findOrCreate has the effects of its INSERT")
{
    const auto plain = find_or_create_with("7", "'; RETURNING'");
    CHECK_FALSE(plain->runs_hidden_code);
    REQUIRE(plain->statements.size() == 3);
    for (const auto& each : plain->statements) {
        CHECK_FALSE(each.creates_temp);
        CHECK(each.targets == std::vector<std::string>{"s.t"});
    }
    CHECK(find_or_create_with("7", "f()")->runs_hidden_code);
    CHECK(find_or_create_with("7", "set_config('a.b', '', false)")->first().keeps_custom_setting);
}

TEST_CASE("A query that only resembles findOrCreate keeps its unknown effects")
{
    for (const auto& [part, replacement] : std::vector<std::pair<std::string, std::string>>{
             {"(7)", "(7); DELETE FROM u"},
             {"(7)", "(7) --"},
             {"(7)", "(7 7)"},
             {"END", "SET a.b = 1; END"},
             {"plpgsql", "plpgsql SECURITY DEFINER"},
             {"EXISTS pg_temp.testfunc", "EXISTS pg_temp.other"},
             {"SELECT", "SELECT f(),"},
             {R"(response "s"."t")", "response some_domain"}}) {
        INFO(replacement);
        const auto facts = find_or_create_with(part, replacement);
        CHECK(facts->first().creates_temp);
        CHECK(facts->runs_hidden_code);
    }
}

}  // namespace
}  // namespace pgtorii::routing
