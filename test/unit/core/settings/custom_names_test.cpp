#include "core/settings/custom_names.hpp"
#include "routing/sql/analyze.hpp"

#include <catch2/catch.hpp>

namespace {

using pgtorii::core::custom_names;
using pgtorii::core::is_blind_to_custom_names;
using pgtorii::core::session_key;

constexpr session_key teller{.worker = 1, .session = 7};
constexpr session_key other_teller{.worker = 1, .session = 8};

custom_names told_by(std::string_view sql, session_key who = teller)
{
    custom_names names;
    const auto facts = pgtorii::routing::analyze(sql, {});
    for (const auto& each : facts->statements) names.add(each, who);
    return names;
}

}  // namespace

TEST_CASE("A server hears the names of custom settings, however they are told")
{
    const auto wanted = told_by("SET app.tenant = '1'");
    CHECK_FALSE(wanted == custom_names{});
    for (const char* sql :
         {"SET LOCAL \"App\".\"Tenant\" TO DEFAULT", "RESET app.tenant",
          "SELECT set_config('app.tenant', '1', true)", "SELECT set_config('App.Tenant', $1, $2)",
          "SELECT set_config('search_path', 'a', true), set_config('app.tenant', name, true) FROM "
          "t",
          "WITH w AS (SELECT set_config('app.tenant', x, true) FROM t) INSERT INTO u TABLE w"}) {
        INFO(sql);
        CHECK(told_by(sql) == wanted);
    }
    for (const char* sql :
         {"SET search_path = 'a.b'", "RESET ALL", "DISCARD ALL", "SHOW app.tenant",
          "SELECT current_setting('app.tenant')", "SELECT set_config('work_mem', '1MB', true)"}) {
        INFO(sql);
        CHECK(told_by(sql) == custom_names{});
    }
}

TEST_CASE("Unknown local names are shared only among sessions that set such names")
{
    constexpr auto sql = "SELECT set_config('a.' || b, '1', true) FROM t";
    CHECK(told_by(sql) == told_by(sql, other_teller));
    CHECK_FALSE(told_by(sql).are_within(told_by("SET a.b = 1")));
}

TEST_CASE("A lasting name that a text doesn't show is its session's alone")
{
    for (const char* sql :
         {"SELECT set_config($1, '1', false)", "SELECT set_config('a.' || b, '1', false) FROM t",
          "DO $$ BEGIN PERFORM set_config(x, '1', false); END $$"}) {
        INFO(sql);
        CHECK_FALSE(told_by(sql) == custom_names{});
        CHECK(told_by(sql) == told_by(sql));
        CHECK_FALSE(told_by(sql).are_within(told_by(sql, other_teller)));
        CHECK(custom_names{}.statement_for(told_by(sql)).empty());
    }
    custom_names many;
    for (int i = 0; i < 1000; ++i) many.add_all(told_by("SET a.b" + std::to_string(i) + " = 1"));
    const auto facts = pgtorii::routing::analyze("SET a.c = 1", {});
    many.add(facts->first(), teller);
    CHECK(many == told_by("SELECT set_config($1, '1', false)"));
}

TEST_CASE("What a server lacks of a session's names is brought there")
{
    auto session = told_by("SET a.b = 1; SET c.d = 1");
    auto link = told_by("SET c.d = 1; SET e.f = 1");
    CHECK_FALSE(link.are_within(session));
    CHECK(link.statement_for(session) == "SELECT pg_catalog.set_config('a.b', '', true)");
    CHECK(custom_names{}.statement_for(session) ==
          "SELECT pg_catalog.set_config('a.b', '', true), pg_catalog.set_config('c.d', '', true)");
    session.add_all(told_by("SELECT set_config($1, '1', true)"));
    link.add_known(session);
    CHECK(link.statement_for(session).empty());
    CHECK(link == told_by("SET a.b = 1; SET c.d = 1; SET e.f = 1"));
}

TEST_CASE("A statement that runs nobody's code can't show which names its server knows")
{
    const auto is_blind = [](std::string_view sql, bool has_begun) {
        return is_blind_to_custom_names(*pgtorii::routing::analyze(sql, {}), has_begun);
    };
    for (const char* sql : {"BEGIN", "COMMIT", "SET LOCAL app.tenant = '1'", "SHOW work_mem", "",
                            "SELECT set_config('app.tenant', '1', true)"}) {
        INFO(sql);
        CHECK(is_blind(sql, false));
        CHECK(is_blind(sql, true));
    }
    // In a transaction it has a time and perhaps a snapshot, which another BEGIN would not have.
    for (const char* sql : {"SELECT version()", "SELECT oid, typname FROM pg_type", "DISCARD ALL",
                            "COMMIT AND CHAIN", "SAVEPOINT a"}) {
        INFO(sql);
        CHECK(is_blind(sql, false));
        CHECK_FALSE(is_blind(sql, true));
    }
    for (const char* sql :
         {"SELECT current_setting('app.tenant', true)", "SHOW app.tenant", "SELECT * FROM t",
          "SELECT mine()", "INSERT INTO t VALUES (1)", "BEGIN; SELECT * FROM t", "EXECUTE p",
          "LOCK t", "SELECT nextval('s')", "CALL p()", "SELEC"}) {
        INFO(sql);
        CHECK_FALSE(is_blind(sql, false));
        CHECK_FALSE(is_blind(sql, true));
    }
}

TEST_CASE("What a failed unit would have told is known to nobody")
{
    const auto before = told_by("SET a.before = '1'");
    const auto confirmed = told_by("SET a.confirmed = '1'", other_teller);
    auto names = before;
    names.add_all(confirmed);
    names.add_all(told_by("SET a.skipped = '1'"));
    names.doubt(before, confirmed);
    const auto wanted = told_by("SET a.skipped = '1'");
    CHECK_FALSE(names.statement_for(wanted).empty());
    CHECK_FALSE(names.are_within(told_by("SET a.before = '1'; SET a.confirmed = '1'; "
                                         "SET a.skipped = '1'")));
    CHECK(names.statement_for(before).empty());
    CHECK(names.statement_for(confirmed).empty());

    names = before;
    names.doubt(before, {});
    CHECK(names == before);
}
