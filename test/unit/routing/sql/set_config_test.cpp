#include "routing/sql/analyze.hpp"
#include "routing/sql/set_config.hpp"

#include <catch2/catch.hpp>

#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::routing {
namespace {

using namespace std::string_view_literals;

/// Returns the statements that replay a query's set_config() calls with these parameters, separated
/// by semicolons.
std::string assigned_by(std::string_view sql, const std::vector<bound_value>& parameters = {})
{
    const auto facts = analyze(sql, {});
    const auto& first = facts->first();
    std::string all;
    for (const auto& each : facts->if_assigned ? assignments_of(first.set_config_calls, parameters)
                                               : first.assignments)
        all += (all.empty() ? "" : "; ") + each.sql;
    return all;
}

constexpr auto all_bound = "SELECT set_config($1, $2, $3)"sv;

TEST_CASE("set_config() is translated with constants, casts and several calls")
{
    CHECK(
        assigned_by(
            "SELECT set_config('role', 'weak', 'yes'), set_config('a.B'::text, 7::text, false)") ==
        R"(SET LOCAL "role" TO 'weak'; SET "a"."b" TO '7')");
    CHECK(assigned_by("SELECT set_config('a.b', NULL, NULL)") == R"(SET "a"."b" TO DEFAULT)");
    CHECK(assigned_by("SELECT set_config('a.b', '', true)") == R"(SET LOCAL "a"."b" TO '')");
    CHECK(assigned_by(R"(SELECT set_config('a.b', '\''', false))") == R"(SET "a"."b" TO E'\\''')");
    CHECK(assigned_by("SELECT set_config('a.b', '\xe9', false)") == "SET \"a\".\"b\" TO '\xe9'");
    const auto path = assigned_by("SELECT set_config('search_path', 'a,b', true)");
    CHECK(path == "SELECT pg_catalog.set_config('search_path', 'a,b', true)");
    CHECK("SELECT " + as_call("search_path", path) == path);
    CHECK(as_call("a.b", R"(SET "a"."b" TO DEFAULT)") ==
          "pg_catalog.set_config('a.b', NULL, false)");
    CHECK(as_call("a", R"(SET LOCAL "a" TO '" TO ')") ==
          R"(pg_catalog.set_config('a', '" TO ', true))");
    CHECK(as_session_level(path) == "SELECT pg_catalog.set_config('search_path', 'a,b', false)");
}

TEST_CASE("set_config() is translated with parameters in text and binary format")
{
    for (const auto word : {"t"sv, "TRUE"sv, " on "sv, "y"sv, "1"sv})
        CHECK(assigned_by(all_bound, {{"a"}, {"v"}, {word}}) == R"(SET LOCAL "a" TO 'v')");
    for (const auto word : {"f"sv, "of"sv, "No"sv, "0"sv})
        CHECK(assigned_by(all_bound, {{"a"}, {"v"}, {word}}) == R"(SET "a" TO 'v')");
    CHECK(assigned_by(all_bound, {{"a"}, {}, {"\1", true}}) == R"(SET LOCAL "a" TO DEFAULT)");
    CHECK(assigned_by(all_bound, {{"a"}, {"v"}, {"\0"sv, true}}) == R"(SET "a" TO 'v')");
    constexpr auto number = "SELECT set_config('a', $1::text, false)"sv;
    CHECK(assigned_by(number, {{"007", false, 23}}) == R"(SET "a" TO '7')");
    CHECK(assigned_by(number, {{"\xff\xfe", true, 21}}) == R"(SET "a" TO '-2')");
    CHECK(assigned_by(number, {{"1.50", false, 701}}).empty());
}

TEST_CASE("set_config() is not translated if only the server knows what it does")
{
    for (const auto* sql :
         {"SELECT set_config('a.b', 'long'::varchar(2), true)",
          "SELECT set_config('a.b', '01'::int::text, true)",
          "SELECT set_config('a.b', 'x', true), set_config('a.c', now()::text, true)",
          "SELECT set_config('a.b', set_config('a.c', 'x', false), true)",
          "SELECT set_config('search_path', 'PG_TEMP', true)",
          "SELECT set_config('seed', '0', false)", R"(SELECT set_config('a.b', E'\u00e9', true))",
          R"(SELECT set_config('a.b', U&'\00e9', true))", "SELECT set_config('a\"', 'x', true)",
          "SELECT set_config('a.b', 'x', true) UNION SELECT 'y'",
          "SELECT set_config('a.b', $1::text, $1)", "SELECT set_config('a.b', $2, true)",
          "SELECT set_config('a.b', $0, true)",
          "PREPARE p AS SELECT set_config('a.b', 'x', false)"}) {
        INFO(sql);
        CHECK(assigned_by(sql, {{"t"}}).empty());
    }
    CHECK(assigned_by(all_bound, {{"a"}, {"v"}, {"o"}}).empty());
    CHECK(assigned_by(all_bound, {{}, {"v"}, {"t"}}).empty());
    CHECK(assigned_by(all_bound, {{"a." + std::string(64, 'b')}, {"v"}, {"t"}}).empty());

    std::string repeated = "SELECT set_config('a.b', 'x', true)";
    for (int i = 0; i < 200; ++i)
        repeated += ", set_config('a.b', 'y', true), set_config('a.b', 'x', true)";
    CHECK(assigned_by(repeated).empty());
}

TEST_CASE("The names that set_config() computes are known only if all of them are")
{
    const auto [name, from, parameter, expected] =
        GENERATE(table<std::string, std::string, std::string, std::string>({
            {"'a.' || key", "json_each($1)", R"({"X": {"z": 1}, "y": 2})", "a.x a.y "},
            {"e->>'k'", "json_array_elements($1) e", R"([{"k": "a.x", "k": "a.y"}])", "a.y "},
            {"k", "unnest($1::text[]) k", R"({role, "a.x"})", "a.x "},
            {"k", "unnest($1::text[]) k", "{{a.x}}", "?"},
            {"k", "unnest($1::varchar(3)[]) k", "{a.xy}", "?"},
            {"value", "json_each_text($1)", R"({"a.x": "a.y"})", "?"},
            {"key", "json_each_text($1) j (k, key)", R"({"a.x": "a.y"})", "?"},
            {"key", "json_each($1)", R"({"a.x": )", "?"},
            {"key", "own.json_each($1)", R"({"a.x": 1})", "?"},
            {"format('a.%I', key)", "json_each($1)", R"({"x": 1})", "?"},
            {"e->> -1", "json_array_elements($1) e", R"([["a.x", "a.y"]])", "?"},
            {"key", "claims", "", "?"},
        }));
    const auto facts = analyze("SELECT set_config(" + name + ", '', true) FROM " + from, {});
    const auto found = computed_custom_names(facts->first().set_config_calls,
                                             std::vector<bound_value>{{parameter}});
    std::string all = found.are_all ? "" : "?";
    for (const auto& each : found.names) all += each + ' ';
    CHECK(all == expected);
}

}  // namespace
}  // namespace pgtorii::routing
