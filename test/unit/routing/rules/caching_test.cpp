#include "routing/rules/caching.hpp"
#include "routing/sql/analyze.hpp"

#include <catch2/catch.hpp>

#include <set>
#include <string>

using namespace pgtorii;
using namespace pgtorii::routing;

namespace {

const catalog_facts one_table{.tables = {"public.t"}};

cache_refusal cache_refusal_for(const std::string& sql, const catalog_facts& catalog = one_table,
                                const cache_lists& lists = {})
{
    return judge_caching(*analyze(sql, {}), sql, &catalog, lists);
}

config::pattern_list tables(const char* text)
{
    auto parsed = config::pattern_list::parse(text, config::pattern_syntax::names);
    REQUIRE(parsed.has_value());
    return std::move(*parsed);
}

}  // namespace

TEST_CASE("A read is cached if its result depends only on tables")
{
    for (const char* sql :
         {"SELECT * FROM t", "WITH x AS (SELECT 1) SELECT * FROM x, t", "SELECT 1", "TABLE t",
          "VALUES (1)", "SELECT count(*) FROM t WHERE a = $1", "/*REPLICATION*/ SELECT * FROM t"}) {
        INFO(sql);
        CHECK(cache_refusal_for(sql) == cache_refusal::none);
    }
    using enum cache_refusal;
    const std::pair<const char*, cache_refusal> rows[] = {
        {"SELECT * FROM t; SELECT 1", not_a_read},
        {"INSERT INTO t VALUES (1)", not_a_read},
        {"SELECT * INTO x FROM t", not_a_read},
        {"WITH x AS (DELETE FROM t RETURNING *) SELECT * FROM x", not_a_read},
        {"SELECT nextval('s')", not_a_read},
        {"SELECT set_config('search_path', 'x', false)", not_a_read},
        {"SHOW work_mem", not_a_read},
        {"SELECT * FROM t FOR SHARE", row_lock},
        {"/*NO QUERY CACHE*/ SELECT * FROM t", forbidden},
        {"/*no query cache*/SELECT * FROM t", forbidden},
        {"SELECT * FROM pg_class", system_catalog},
        {"SELECT current_timestamp", changing},
        {"SELECT current_user", changing},
        {"SELECT * FROM t TABLESAMPLE system (1)", changing},
        {"SELECT 'today'::date", changing},
        {"SELECT * FROM t WHERE at > 'NOW'", changing},
        {"SELECT * FROM pg_temp.t", temporary_table},
    };
    for (const auto& [sql, why] : rows) {
        INFO(sql);
        CHECK(name_of(cache_refusal_for(sql)) == name_of(why));
    }
    CHECK(judge_caching(*analyze("SELECT * FROM t", {}), "SELECT * FROM t", nullptr, {}) ==
          catalog_unknown);
    // Writes to the unlisted tables would not invalidate the result.
    const catalog_facts some_tables{.tables = {"public.t"}, .tables_are_all = false};
    CHECK(cache_refusal_for("/*FORCE QUERY CACHE*/ SELECT * FROM t", some_tables) ==
          catalog_unknown);
}

TEST_CASE("Catalog facts can keep a result out of the cache")
{
    using enum cache_refusal;
    const std::pair<bool catalog_facts::*, cache_refusal> rows[] = {
        {&catalog_facts::calls_volatile_function, not_a_read},
        {&catalog_facts::leaves_state, not_a_read},
        {&catalog_facts::reads_temporary_table, temporary_table},
        {&catalog_facts::locks_rows, row_lock},
        {&catalog_facts::hides_rows, row_security},
        {&catalog_facts::reads_system_catalog, system_catalog},
        {&catalog_facts::reads_foreign_table, foreign_table},
        {&catalog_facts::may_answer_otherwise, changing},
        {&catalog_facts::asks_of_server, changing},
        {&catalog_facts::reads_unlogged_table, unlogged_table},
    };
    const std::set unforced{system_catalog, foreign_table, changing, unlogged_table};
    for (const auto& [fact, why] : rows) {
        auto catalog = one_table;
        catalog.*fact = true;
        INFO(name_of(why));
        CHECK(cache_refusal_for("SELECT * FROM t", catalog) == why);
        // A client can force caching, unless another client could then get wrong rows.
        const auto forced = cache_refusal_for("/*FORCE QUERY CACHE*/ SELECT * FROM t", catalog);
        CHECK(forced == (unforced.contains(why) ? none : why));
    }
}

TEST_CASE("The lists of safe and unsafe tables decide whether a result is cached")
{
    const auto listed = tables("t");
    const auto with_schema = tables("public.t");
    const auto other = tables("u,public.u");
    for (const auto* each : {&listed, &with_schema}) {
        CHECK(cache_refusal_for("SELECT * FROM t", one_table, {.unsafe = each}) ==
              cache_refusal::unsafe_table);
        auto unlogged = one_table;
        unlogged.reads_unlogged_table = true;
        CHECK(cache_refusal_for("SELECT * FROM t", unlogged, {.safe = each}) ==
              cache_refusal::none);
        CHECK(cache_refusal_for("SELECT * FROM t", unlogged, {.safe = &other}) ==
              cache_refusal::unlogged_table);
    }
    CHECK(cache_refusal_for("SELECT * FROM t", one_table, {.unsafe = &other}) ==
          cache_refusal::none);
}

TEST_CASE("Special time values such as now are matched only as whole words")
{
    for (const char* text : {"'unknown'", "snow", "nowhere", "'todays'", ""})
        CHECK_FALSE(may_have_relative_time(text));
    for (const char* text :
         {"now", "'unknown', ' NOW'", "10:00today", "E'\\nnow'", "E'\\U0000000anow'"})
        CHECK(may_have_relative_time(text));
    CHECK(may_have_relative_time(std::string(3, '\0') + "anow" + std::string('a' - 3, ' ')));
}
