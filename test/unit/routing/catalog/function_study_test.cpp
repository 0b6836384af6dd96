#include "protocol/writer.hpp"
#include "routing/catalog/function_study.hpp"
#include "routing/catalog/function_text.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <span>
#include <string>
#include <string_view>
#include <vector>

using namespace pgtorii::routing;
using pgtorii::protocol::message_buffer;

namespace {

bool has_clean_text(std::string_view language, std::string_view text)
{
    return read_function_text(language, text).is_clean;
}

bool may_name(const function_text& text, name_kind kind, std::string_view name)
{
    return std::ranges::find(text.names, catalog_name{kind, std::string{name}}) != text.names.end();
}

/// Gives a study one row of its question's answer.
bool answer(function_study& study, std::vector<std::string> fields)
{
    message_buffer row;
    row.data_row(fields);
    return study.add_row(row.bytes().subspan(5));
}

}  // namespace

TEST_CASE("A function that reads and writes tables leaves nothing by itself")
{
    for (const char* text :
         {"BEGIN UPDATE t SET a = 1 WHERE b = 2; END", "BEGIN RETURN 1; END",
          "DECLARE a int; b text := 'SET x = 1'; BEGIN SELECT 1 INTO a; RETURN a; END",
          "DECLARE set int; reset text; BEGIN NULL; END",
          "BEGIN INSERT INTO t VALUES (1) ON CONFLICT (a) DO UPDATE SET a = 2; END",
          "BEGIN INSERT INTO t VALUES (1) ON CONFLICT DO NOTHING; -- SET x = 1\n END",
          "<<outer>> BEGIN FOR r IN SELECT * FROM t LOOP PERFORM f(r.a); END LOOP; END",
          "BEGIN IF a THEN DELETE FROM t; ELSE RAISE EXCEPTION 'no'; END IF; END",
          "BEGIN IF a ~ '^\\d+$' THEN NULL; END IF; END",
          "BEGIN x := nextval('s'); y := clock_timestamp(); PERFORM pg_notify('a', 'b'); END",
          "BEGIN /* CREATE TEMP TABLE x */ RETURN QUERY SELECT 1; EXCEPTION WHEN others THEN NULL; "
          "END"}) {
        INFO(text);
        CHECK(has_clean_text("plpgsql", text));
    }
    CHECK(has_clean_text("sql", "INSERT INTO t VALUES (1); SELECT a FROM t"));
}

TEST_CASE("Whatever a function may leave with its session, its text is not clean")
{
    for (const char* text : {"BEGIN SET work_mem = '1MB'; END",
                             "BEGIN NULL; SET LOCAL x = 1; END",
                             "BEGIN IF a THEN SET ROLE b; END IF; END",
                             "BEGIN IF a THEN NULL; ELSE RESET ALL; END IF; END",
                             "BEGIN LOOP LISTEN x; END LOOP; END",
                             "BEGIN <<a>> CREATE TEMP TABLE x (); END",
                             "-- update t\nBEGIN -- update path\nSET search_path = x; END",
                             "BEGIN EXECUTE 'SET x = 1'; END",
                             "BEGIN RETURN QUERY EXECUTE a; END",
                             "BEGIN FOR r IN EXECUTE a LOOP NULL; END LOOP; END",
                             "BEGIN PERFORM set_config('a', 'b', false); END",
                             "BEGIN PERFORM pg_catalog.set_config('a', 'b', false); END",
                             "BEGIN PERFORM pg_advisory_lock (1); END",
                             "BEGIN PERFORM setseed(0.5); END",
                             "BEGIN PERFORM query_to_xml('SELECT f()', true, true, ''); END",
                             "BEGIN RETURN currval('s'); END",
                             "BEGIN RETURN lastval(); END",
                             "BEGIN DO $x$ BEGIN NULL; END $x$; END",
                             "BEGIN COMMIT; END",
                             "BEGIN a := E'\\''; END",
                             "BEGIN a := U&\"x\"; END",
                             "BEGIN a := 'open; END",
                             "BEGIN /* open END",
                             "DECLARE a int; BEGIN DECLARE b int; BEGIN SET x = 1; END; END",
                             "BEGIN CASE a WHEN 1 THEN DEALLOCATE ALL; END CASE; END",
                             "BEGIN EXCEPTION WHEN others THEN DISCARD ALL; END"}) {
        INFO(text);
        CHECK_FALSE(has_clean_text("plpgsql", text));
    }
    for (const char* text :
         {"SET x = 1", "SELECT 1; SET x = 1", "SELECT 1 INTO t", "SELECT 1 INTO TEMP t",
          "DECLARE c CURSOR WITH HOLD FOR SELECT 1", "PREPARE a AS SELECT 1"}) {
        INFO(text);
        CHECK_FALSE(has_clean_text("sql", text));
    }
    CHECK_FALSE(has_clean_text("c", "uuid_generate_v4"));
    CHECK_FALSE(has_clean_text("", "BEGIN NULL; END"));
}

TEST_CASE("Numbers that a function takes from a sequence are told")
{
    const auto takes = [](std::string_view text) {
        return read_function_text("plpgsql", text).takes_numbers;
    };
    CHECK(takes("BEGIN x := nextval('s'); END"));
    CHECK(takes("BEGIN PERFORM pg_catalog.setval('s', 1); END"));
    CHECK_FALSE(takes("BEGIN x := 'nextval()'; END"));

    function_study study{{name_kind::function, "f"}};
    REQUIRE(study.next());
    REQUIRE(answer(study, {"0", "sql", "INSERT INTO t VALUES (1)"}));
    REQUIRE(study.next());
    REQUIRE(answer(study, {"0", "numbers", ""}));
    CHECK_FALSE(study.next());
    CHECK(study.result().is_clean);
    CHECK(study.result().takes_numbers);
}

TEST_CASE("All that a function may call, read or write is among its names")
{
    const auto text = read_function_text(
        "plpgsql",
        "DECLARE a one.kind; BEGIN UPDATE \"My \"\"T\"\"\" SET x = Two.F(y) @@@@ 1; END");
    REQUIRE(text.is_clean);
    CHECK(may_name(text, name_kind::relation, "My \"T\""));
    CHECK(may_name(text, name_kind::function, "two.f"));
    CHECK(may_name(text, name_kind::function, "f"));
    CHECK(may_name(text, name_kind::cast_type, "one.kind"));
    CHECK(may_name(text, name_kind::operator_, "@@@@"));
    CHECK_FALSE(may_name(text, name_kind::relation, "My"));
}

TEST_CASE("A study follows a function to all that it calls")
{
    function_study study{{name_kind::function, "f"}};
    const auto source = study.next();
    REQUIRE(source);
    CHECK(source->find("'f'") != std::string::npos);
    REQUIRE(answer(study, {"0", "plpgsql", "BEGIN PERFORM g(); END"}));
    const auto facts = study.next();
    REQUIRE(facts);
    CHECK(facts->find("'g'") != std::string::npos);

    SECTION("and is over when nothing there leaves anything")
    {
        CHECK_FALSE(study.next());
        CHECK(study.result().is_clean);
    }
    SECTION("and reads those that may leave something")
    {
        // Its names are asked in their order.
        const std::vector<catalog_name> asked =
            read_function_text("plpgsql", "BEGIN PERFORM g(); END").names;
        const auto place = std::ranges::find(asked, catalog_name{name_kind::function, "g"});
        REQUIRE(answer(study, {std::to_string(place - asked.begin()), "leaves", ""}));
        REQUIRE(study.next());
        SECTION("to find that they don't")
        {
            REQUIRE(answer(study, {"0", "sql", "SELECT 1"}));
            while (study.next()) {
            }
            CHECK(study.result().is_clean);
        }
        SECTION("or do")
        {
            REQUIRE(answer(study, {"0", "c", "g"}));
            CHECK_FALSE(study.next());
            CHECK_FALSE(study.result().is_clean);
        }
        SECTION("or are gone")
        {
            CHECK_FALSE(study.next());
            CHECK_FALSE(study.result().is_clean);
        }
    }
    SECTION("and reads what runs behind tables")
    {
        REQUIRE(answer(study, {"0", "code of writes", ""}));
        REQUIRE(study.next());
        SECTION("which may be clean, too")
        {
            REQUIRE(answer(study, {"0", "plpgsql", "BEGIN RETURN NEW; END"}));
            while (study.next()) {
            }
            CHECK(study.result().is_clean);
        }
        SECTION("or a rule")
        {
            REQUIRE(answer(study, {"0", "", ""}));
            CHECK_FALSE(study.next());
            CHECK_FALSE(study.result().is_clean);
        }
    }
}

TEST_CASE("A row that is no answer ends a study")
{
    function_study study{{name_kind::function, "f"}};
    REQUIRE(study.next());
    CHECK_FALSE(answer(study, {"1", "sql", "SELECT 1"}));
    CHECK_FALSE(answer(study, {"x", "sql", "SELECT 1"}));
    CHECK_FALSE(answer(study, {"0", "sql"}));
}
