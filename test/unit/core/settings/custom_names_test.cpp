#include "core/settings/custom_names.hpp"
#include "routing/sql/analyze.hpp"

#include <catch2/catch.hpp>

namespace {

using pgtorii::core::custom_names;
using pgtorii::core::ignores_custom_names;
using pgtorii::core::session_key;

constexpr session_key setting_session{.worker = 1, .session = 7};
constexpr session_key other_session{.worker = 1, .session = 8};

custom_names names_set_by(std::string_view sql, session_key setter = setting_session)
{
    custom_names names;
    const auto facts = pgtorii::routing::analyze(sql, {});
    for (const auto& each : facts->statements) names.add(each, setter);
    return names;
}

}  // namespace

TEST_CASE("The name of a custom setting is recorded, whichever statement sets it")
{
    const auto wanted = names_set_by("SET app.tenant = '1'");
    CHECK_FALSE(wanted == custom_names{});
    for (const char* sql :
         {"SET LOCAL \"App\".\"Tenant\" TO DEFAULT", "RESET app.tenant",
          "SELECT set_config('app.tenant', '1', true)", "SELECT set_config('App.Tenant', $1, $2)",
          "SELECT set_config('search_path', 'a', true), set_config('app.tenant', name, true) FROM "
          "t",
          "WITH w AS (SELECT set_config('app.tenant', x, true) FROM t) INSERT INTO u TABLE w"}) {
        INFO(sql);
        CHECK(names_set_by(sql) == wanted);
    }
    for (const char* sql :
         {"SET search_path = 'a.b'", "RESET ALL", "DISCARD ALL", "SHOW app.tenant",
          "SELECT current_setting('app.tenant')", "SELECT set_config('work_mem', '1MB', true)"}) {
        INFO(sql);
        CHECK(names_set_by(sql) == custom_names{});
    }
}

TEST_CASE("Unknown local names are shared only among sessions that set such names")
{
    constexpr auto sql = "SELECT set_config('a.' || b, '1', true) FROM t";
    CHECK(names_set_by(sql) == names_set_by(sql, other_session));
    CHECK_FALSE(names_set_by(sql).is_subset_of(names_set_by("SET a.b = 1")));
}

TEST_CASE("A computed name of a session-level setting is private to its session")
{
    for (const char* sql :
         {"SELECT set_config($1, '1', false)", "SELECT set_config('a.' || b, '1', false) FROM t",
          "DO $$ BEGIN PERFORM set_config(x, '1', false); END $$"}) {
        INFO(sql);
        CHECK_FALSE(names_set_by(sql) == custom_names{});
        CHECK(names_set_by(sql) == names_set_by(sql));
        CHECK_FALSE(names_set_by(sql).is_subset_of(names_set_by(sql, other_session)));
        CHECK(custom_names{}.statement_for(names_set_by(sql)).empty());
    }
    custom_names many;
    for (int i = 0; i < 1000; ++i)
        many.add_all(names_set_by("SET a.b" + std::to_string(i) + " = 1"));
    const auto facts = pgtorii::routing::analyze("SET a.c = 1", {});
    many.add(facts->first(), setting_session);
    CHECK(many == names_set_by("SELECT set_config($1, '1', false)"));
}

TEST_CASE("The custom setting names that a server connection lacks are defined there")
{
    auto session = names_set_by("SET a.b = 1; SET c.d = 1");
    auto names_on_connection = names_set_by("SET c.d = 1; SET e.f = 1");
    CHECK_FALSE(names_on_connection.is_subset_of(session));
    CHECK(names_on_connection.statement_for(session) ==
          "SELECT pg_catalog.set_config('a.b', '', true)");
    CHECK(custom_names{}.statement_for(session) ==
          "SELECT pg_catalog.set_config('a.b', '', true), pg_catalog.set_config('c.d', '', true)");
    session.add_all(names_set_by("SELECT set_config($1, '1', true)"));
    names_on_connection.add_known(session);
    CHECK(names_on_connection.statement_for(session).empty());
    CHECK(names_on_connection == names_set_by("SET a.b = 1; SET c.d = 1; SET e.f = 1"));
}

TEST_CASE("A statement that runs no user code cannot reveal which custom settings are defined")
{
    const auto cannot_see_custom_names = [](std::string_view sql, bool has_begun) {
        return ignores_custom_names(*pgtorii::routing::analyze(sql, {}), has_begun);
    };
    for (const char* sql : {"BEGIN", "COMMIT", "SET LOCAL app.tenant = '1'", "SHOW work_mem", "",
                            "SELECT set_config('app.tenant', '1', true)"}) {
        INFO(sql);
        CHECK(cannot_see_custom_names(sql, false));
        CHECK(cannot_see_custom_names(sql, true));
    }
    // In a transaction, these depend on its start time or snapshot, which another BEGIN would
    // change.
    for (const char* sql : {"SELECT version()", "SELECT oid, typname FROM pg_type", "DISCARD ALL",
                            "COMMIT AND CHAIN", "SAVEPOINT a"}) {
        INFO(sql);
        CHECK(cannot_see_custom_names(sql, false));
        CHECK_FALSE(cannot_see_custom_names(sql, true));
    }
    for (const char* sql :
         {"SELECT current_setting('app.tenant', true)", "SHOW app.tenant", "SELECT * FROM t",
          "SELECT mine()", "INSERT INTO t VALUES (1)", "BEGIN; SELECT * FROM t", "EXECUTE p",
          "LOCK t", "SELECT nextval('s')", "CALL p()", "SELEC"}) {
        INFO(sql);
        CHECK_FALSE(cannot_see_custom_names(sql, false));
        CHECK_FALSE(cannot_see_custom_names(sql, true));
    }
}

TEST_CASE("The custom setting names of a failed request count as neither defined nor undefined")
{
    const auto before = names_set_by("SET a.before = '1'");
    const auto confirmed = names_set_by("SET a.confirmed = '1'", other_session);
    auto names = before;
    names.add_all(confirmed);
    names.add_all(names_set_by("SET a.skipped = '1'"));
    names.doubt(before, confirmed);
    const auto wanted = names_set_by("SET a.skipped = '1'");
    CHECK_FALSE(names.statement_for(wanted).empty());
    CHECK_FALSE(names.is_subset_of(names_set_by("SET a.before = '1'; SET a.confirmed = '1'; "
                                                "SET a.skipped = '1'")));
    CHECK(names.statement_for(before).empty());
    CHECK(names.statement_for(confirmed).empty());

    names = before;
    names.doubt(before, {});
    CHECK(names == before);
}
