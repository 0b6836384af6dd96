#include "routing/sql/analyze.hpp"
#include "routing/sql/custom_settings.hpp"

#include <catch2/catch.hpp>

#include <string>

using namespace pgtorii;
using routing::sets_custom_setting;

TEST_CASE("Code that may leave a custom setting is known by its words")
{
    for (const auto* code :
         {"BEGIN SET app.user = 'x'; END", "set session app.user to x",
          "PERFORM set_config('app.user', x, false)", "PERFORM set_config(name, x, false)",
          "EXECUTE 'SET app.user = 1'", "EXECUTE format($f$ SET app.user = %L $f$, x)",
          "PERFORM 1; SET work_mem = 1; SET a.b = 1"}) {
        CHECK(sets_custom_setting(code));
    }
    for (const auto* code : {"", "BEGIN SET work_mem = '7MB'; END", "SET LOCAL app.user = 'x'",
                             "UPDATE t SET a = b.c", "PERFORM set_config('work_mem', '7MB', false)",
                             "SELECT 'set', app.user", "''", "$$", "'"}) {
        CHECK_FALSE(sets_custom_setting(code));
    }
}

TEST_CASE("In code, only the constant TRUE makes a set_config() local")
{
    for (const std::string last :
         {"true)", "TRUE )", "NOT true)", "x = true)", "f(1, true))", "true"}) {
        const auto code = "PERFORM set_config('app.' || f(k, 1), v, " + last;
        const bool is_local = last == "true)" || last == "TRUE )";
        CAPTURE(code);
        CHECK(sets_custom_setting(code) != is_local);
        CHECK(routing::scan_settings(code).has_computed_name != is_local);
        CHECK(routing::scan_settings(code).has_computed_local_name == is_local);
    }
}

TEST_CASE("set_config() leaves a custom setting unless it is local")
{
    const auto keeps = [](const std::string& sql) {
        return routing::analyze(sql, {})->first().keeps_custom_setting;
    };
    CHECK_FALSE(keeps("SELECT set_config('app.user', 'x', false)"));  // is known as a SET
    CHECK(keeps("SELECT set_config('app.user', $1, false)"));
    CHECK(keeps("SELECT set_config($1, 'x', false)"));
    CHECK(keeps("SELECT set_config('app.user', 'x', $1)"));
    CHECK(keeps("DO $$ BEGIN SET app.user = 'x'; END $$"));
    CHECK_FALSE(keeps("SELECT set_config('app.user', 'x', true)"));
    CHECK_FALSE(keeps("SELECT set_config('work_mem', '7MB', false)"));
    CHECK_FALSE(keeps("DO $$ BEGIN SET work_mem = '7MB'; END $$"));
    CHECK_FALSE(keeps("SELECT 'SET app.user = 1'"));
    CHECK(keeps("SET app.user = 1 NEW SYNTAX"));
    CHECK_FALSE(keeps("SET work_mem = 1 NEW SYNTAX"));
}
