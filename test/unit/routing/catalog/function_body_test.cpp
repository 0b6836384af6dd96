#include "routing/catalog/function_body.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <string>

using namespace pgtorii::routing;

namespace {

code_summary summary_of(std::string_view source, std::string_view language = "plpgsql")
{
    code_summary code;
    add_function_body(language, source, code);
    return code;
}

bool has_clean_text(std::string_view language, std::string_view text)
{
    return (summary_of(text, language).effects &
            (effect::unknown | effect::leaves_state | effect::reads_sequence)) == 0;
}

bool uses_name(const code_summary& code, name_use::kind what, std::string_view name)
{
    return std::ranges::any_of(
        code.names, [&](const name_use& each) { return each.what == what && each.name == name; });
}

}  // namespace

TEST_CASE("A function that only reads and writes tables leaves no session state")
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

TEST_CASE("A function body that may leave session state is detected")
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

TEST_CASE("A call is found in every place of a PL/pgSQL block")
{
    for (const std::string place :
         {"x := @",
          "x = @",
          "x:=-@",
          "r.a.b := @",
          "a[@] := 1",
          "a[1:@] := b",
          "$1 := @",
          "perform := @",
          "PERFORM @ FROM t",
          "ASSERT true, @",
          "IF @ THEN END IF",
          "IF a THEN ELSIF @ THEN END IF",
          "IF (CASE WHEN a THEN @ END) THEN END IF",
          "CASE @ WHEN 1 THEN END CASE",
          "CASE a WHEN 1, @ THEN END CASE",
          "WHILE @ LOOP END LOOP",
          "<<l>> LOOP EXIT l WHEN @; END LOOP l",
          "FOR i IN 1..@ LOOP END LOOP",
          "FOR i IN REVERSE @..1 LOOP END LOOP",
          "FOR i IN 1..2 BY @ LOOP END LOOP",
          "FOR a, b IN VALUES (1, @) LOOP END LOOP",
          "FOR r IN c(k := @) LOOP END LOOP",
          "FOREACH x SLICE 1 IN ARRAY @ LOOP END LOOP",
          "RETURN @",
          "RETURN NEXT @",
          "RETURN QUERY (SELECT @)",
          "RAISE '% %', 1, @",
          "RAISE USING HINT = 'a', DETAIL := @",
          "RAISE SQLSTATE '22012' USING HINT = @",
          "OPEN c NO SCROLL FOR SELECT @",
          "OPEN c(@)",
          "FETCH ABSOLUTE @ FROM c INTO x",
          "MOVE FORWARD ALL IN c; x := @",
          "SELECT INTO STRICT a, r.b @, 2",
          "INSERT INTO t VALUES (@) RETURNING a INTO x",
          "CALL p(@)",
          "GET DIAGNOSTICS n = ROW_COUNT; x := E'\\'' || @",
          "BEGIN EXCEPTION WHEN SQLSTATE '22012' OR others THEN x := @; END",
          "DECLARE r record := @; BEGIN END",
          "DECLARE n CONSTANT text COLLATE \"C\" NOT NULL DEFAULT @; BEGIN END",
          "DECLARE c SCROLL CURSOR (k numeric(3, 1), l t.c%TYPE) FOR SELECT @; BEGIN END",
          "DECLARE r t%ROWTYPE; k ALIAS FOR $1; BEGIN r.a := @; END"}) {
        for (const auto* const call :
             {"\"log it\"()", "s . \"log it\" /* ; */ (1)", "U&\"log\\0020it\"()"}) {
            auto source = "#variable_conflict use_column\nBEGIN " + place + "; END";
            source.replace(source.find('@'), 1, call);
            INFO(source);
            const auto code = summary_of(source);
            CHECK((code.effects & effect::unknown) == 0);
            CHECK(uses_name(code, name_use::kind::function, "log it"));
        }
    }
}

TEST_CASE("The types of variables count, since a domain runs its constraints")
{
    for (const std::string type : {"r", "s.r[]", "r%ROWTYPE", "s.r.c%TYPE"})
        CHECK(
            uses_name(summary_of("DECLARE v " + type + "; BEGIN END"), name_use::kind::type, "r"));
}

TEST_CASE("A string whose end depends on a setting makes a function unknown")
{
    CHECK_FALSE(has_clean_text("plpgsql", R"(BEGIN a := '\'; b := ''; END)"));
    CHECK(has_clean_text("plpgsql", R"(BEGIN a := E'\''; END)"));
}

TEST_CASE("Only the command SET in dynamic SQL may compute the name of a setting")
{
    const auto computes = [](const std::string& text) {
        return (summary_of("BEGIN EXECUTE " + text + "; END").effects &
                effect::computes_setting_name) != 0;
    };
    for (const auto* const text : {"format('SET %I = 1', a)", "'SET app.' || a", "'SET ' || a",
                                   "'SELECT set_config(''app.'' || $1, ''b'', false)' USING a"})
        CHECK(computes(text));
    for (const auto* const text :
         {"format('UPDATE %I SET %I = 1', a, b)", "'UPDATE t' || ' SET ' || a",
          "format('SET ROLE %I', a)", "'SET app.a = ' || b", "'SET LOCAL ' || a",
          "'ALTER TABLE t SET ' || a"})
        CHECK_FALSE(computes(text));
}
