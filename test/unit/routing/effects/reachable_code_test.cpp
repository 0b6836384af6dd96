#include "routing/effects/reachable_code.hpp"

#include "routing/catalog/catalog_rows.hpp"
#include "routing/catalog/joined_facts.hpp"
#include "routing/sql/analyze.hpp"
#include "routing/sql/fact_cache.hpp"

#include <catch2/catch.hpp>
#include <fmt/format.h>

#include <map>
#include <set>

using namespace pgtorii::routing;

namespace {

using name_list = std::vector<std::string>;

/// Rows of the catalog queries, and a store that is filled from them on demand.
struct row_source {
    std::map<entry_key, std::vector<catalog_row>> rows;
    catalog_store store;
    revision now = 1;
    std::size_t read_count = 0;
    catalog_store::change worst = catalog_store::change::none;

    row_source()
    {
        rows[{}] = {{"version"}};
        rows[{entry_kind::search_path}] = {{"schema", 1, "61"}, {"path", 0, "61"}};  // "a"
    }
    void table(oid id, const std::string& schema, const std::string& name,
               std::vector<catalog_row> writes = {})
    {
        rows[{entry_kind::relation_name, 0, name}].push_back({"match", id, schema});
        rows[{entry_kind::relation, id}] = {{"relation", 0, schema + '.' + name, "rpf owner"}};
        writes.push_back({"relation", 0, name});
        rows[{entry_kind::relation_writes, id}] = std::move(writes);
    }
    void function(oid id, const std::string& name, const std::string& sql,
                  std::vector<catalog_row> more = {})
    {
        rows[{entry_kind::function_name, 0, name}] = {{"match", id, "a"}};
        more.push_back({"function", 0, name, "s"});
        more.push_back({"source", 0, "sql", sql});
        rows[{entry_kind::function, id}] = std::move(more);
    }
    catalog_facts facts(const std::string& sql) { return facts(analyze(sql, {})); }
    std::optional<catalog_facts> joined_facts(const std::string& batch)
    {
        catalog_facts last;
        return join_facts_of_parts(
            *fact_cache::analyze_once(batch, {}),
            [&](const query_facts_ptr& part) { return &(last = facts(part)); });
    }
    catalog_facts facts(const query_facts_ptr& text)
    {
        for (read_count = 0;;) {
            auto found = resolve_text(store, now, "key", *text);
            if (found.missing.empty()) return found.facts;
            for (const auto& key : found.missing) {
                const auto& answer =
                    rows[key.kind == entry_kind::search_path ? entry_key{key.kind} : key];
                worst =
                    std::max(worst, store.put(key, make_entry(key, answer, store.peek(key)), now));
                ++read_count;
            }
        }
    }
};

}  // namespace

TEST_CASE("A foreign key widens only the writes that can fire its action")
{
    for (const bool on_update : {false, true}) {
        row_source source;
        source.table(20'001, "a", "t", {{"foreign key", 20'002, on_update ? "cn" : "ca"}});
        source.table(20'002, "a", "u", {{"foreign key", 20'003, "ca"}});
        source.table(20'003, "a", "v");
        for (const char* sql : {"INSERT INTO t VALUES (1) ON CONFLICT DO NOTHING",
                                "COPY t FROM STDIN", "INSERT INTO t TABLE v"})
            CHECK(source.facts(sql).written_tables == name_list{"a.t"});
        for (const char* sql :
             {"UPDATE t SET v = 1", "INSERT INTO t VALUES (1) ON CONFLICT (v) DO UPDATE SET v = 2"})
            CHECK(source.facts(sql).written_tables.size() == (on_update ? 2 : 1));
        for (const char* sql :
             {"DELETE FROM t", "COPY (DELETE FROM t RETURNING v) TO 'file'", "TRUNCATE t CASCADE",
              "MERGE INTO t USING u ON true WHEN MATCHED THEN DELETE"})
            CHECK(source.facts(sql).written_tables == name_list{"a.t", "a.u", "a.v"});
    }
}

TEST_CASE("Only TRUNCATE follows a foreign key that is not enforced")
{
    row_source source;
    source.table(20'001, "a", "t", {{"foreign key", 20'002}});
    source.table(20'002, "a", "u");
    CHECK(source.facts("DELETE FROM t").written_tables == name_list{"a.t"});
    CHECK(source.facts("TRUNCATE t CASCADE").written_tables == name_list{"a.t", "a.u"});
}

TEST_CASE("A function resolves names under its own search_path and owner")
{
    row_source source;
    source.table(20'001, "a", "t");
    source.table(20'002, "b", "t");
    source.table(20'003, "owner", "t");
    source.function(20'010, "plain", "DELETE FROM t");
    source.function(20'011, "in_b", "SELECT a.plain()", {{"setting", 0, "", "search_path=b"}});
    source.function(20'012, "definer", "SELECT a.plain()",
                    {{"setting", 0, "", "search_path=\"$user\", b"}, {"definer", 0, "owner"}});
    CHECK(source.facts("SELECT plain()").written_tables == name_list{"a.t"});
    CHECK(source.facts("SELECT in_b()").written_tables == name_list{"b.t"});
    CHECK(source.facts("SELECT definer()").written_tables == name_list{"b.t", "owner.t"});
    CHECK(source.facts("SELECT definer(), in_b(), plain()").code_is_clean);
    CHECK(source.read_count == 0);
}

TEST_CASE("Effects are found at any depth, and recursion ends")
{
    row_source source;
    constexpr oid depth = 100;
    for (oid i = 0; i < depth; ++i)
        source.function(20'000 + i, fmt::format("f{}", i),
                        fmt::format("SELECT f0(), f{}()", i + 1));
    CHECK(is_plain(source.facts("SELECT f0()")));
    source.function(30'000, fmt::format("f{}", depth), "SELECT lastval()");
    source.store.invalidate(ddl_scope::functions, ++source.now);
    CHECK(source.facts("SELECT f0()").code_reads_numbers);
    CHECK(source.worst == catalog_store::change::unexpected);
}

TEST_CASE("The joined facts of a batch's statements are those of the whole batch")
{
    row_source source;
    source.table(20'001, "a", "t", {{"foreign key", 20'002, "cc"}});
    source.table(20'002, "a", "u");
    source.table(20'003, "a", "v", {{"trigger", 20'099, "f4"}});
    source.table(20'004, "a", "b");
    source.function(20'010, "writes", "DELETE FROM b");
    source.function(20'011, "numbers", "SELECT lastval()");
    source.function(20'012, "sets", "SET work_mem = 1");
    const name_list statements{"TABLE v",         "TABLE b",       "DELETE FROM t",
                               "DELETE FROM u",   "BEGIN",         "INSERT INTO v VALUES (1)",
                               "SELECT writes()", "SELECT sets()", "SELECT numbers()"};
    const auto describe = [](const catalog_facts& facts) {
        const auto keys = [](const table_keys& given) {
            return std::set(given.all().begin(), given.all().end());
        };
        return std::tuple{facts.tables,
                          facts.written_tables,
                          facts.searched_names,
                          facts.names,
                          keys(facts.written_keys),
                          facts.read_keys.transform(keys),
                          std::array{facts.tables_are_all, facts.writes_are_known,
                                     facts.reads_are_known, facts.code_is_analyzed,
                                     facts.code_is_clean, facts.code_is_read_only,
                                     facts.code_reads_numbers, facts.code_may_read_setting,
                                     facts.leaves_state, facts.sets_state, facts.writing_runs_code,
                                     facts.has_replaceable_code, facts.calls_volatile_function}};
    };
    for (const auto& one : statements) {
        for (const auto& other : statements) {
            const auto sql = fmt::format("{0}; {1}; TABLE u; {0}", one, other);
            INFO(sql);
            const auto joined = source.joined_facts(sql);
            REQUIRE(joined);
            CHECK((describe(*joined) == describe(source.facts(sql))));
        }
    }
}

TEST_CASE("A batch is resolved as a whole if its statements may depend on each other")
{
    row_source source;
    source.table(20'001, "a", "t");
    source.function(20'010, "creates", "CREATE TEMP TABLE t (a int)");
    CHECK(source.joined_facts("TABLE t; DELETE FROM t"));
    for (const char* sql : {"SELECT creates(); DELETE FROM t", "TABLE t; TABLE missing",
                            "TABLE t; DROP TABLE t", "TABLE t; REINDEX DATABASE d", "TABLE t"}) {
        INFO(sql);
        CHECK_FALSE(source.joined_facts(sql));
    }
}

TEST_CASE("An object that cannot be read has unknown effects")
{
    row_source source;
    source.table(20'001, "a", "t", {{"trigger", 20'002, "f4"}});
    CHECK(source.facts("DELETE FROM t").code_is_analyzed);
    CHECK_FALSE(source.facts("INSERT INTO t VALUES (1)").code_is_analyzed);
}

TEST_CASE("DDL reloads only the catalog entries that it has changed")
{
    row_source source;
    source.table(20'001, "a", "t");
    const auto version = source.facts("TABLE t").version;
    source.store.invalidate(~(mask_of("t") | environment_objects | droppable_objects),
                            ++source.now);
    CHECK(source.facts("TABLE t").version == version);
    CHECK(source.read_count == 0);

    source.rows[{entry_kind::relation, 20'001}].push_back({"columns", 0, "2"});
    source.store.invalidate(analyze("ALTER TABLE a.t ADD c int", {})->first().changed_names,
                            ++source.now);
    CHECK(resolve_text(source.store, 1, "key", *analyze("TABLE t", {})).missing.empty());
    CHECK(source.facts("TABLE t").version != version);
    CHECK(source.worst == catalog_store::change::none);
}

TEST_CASE("CASCADE outdates user-defined objects, but no built-in name")
{
    const std::string drop = GENERATE("DROP TABLE x CASCADE", "DROP SCHEMA x CASCADE",
                                      "DROP OWNED BY x", "DROP EXTENSION x");
    const auto dropped = analyze(drop, {})->first().changed_names;
    row_source source;
    source.rows[{entry_kind::search_path}].push_back({"schema", 2, "62"});  // "b"
    source.rows[{entry_kind::function_name, 0, "lower"}] = {{"built-in", 870, "", "i"}};
    source.table(20'001, "a", "t");
    source.table(20'002, "a", "hiding");
    source.table(20'003, "b", "hiding");
    // Only a statement whose name may then mean another table can run other code.
    CHECK_FALSE(overlap(source.facts("SELECT lower(v) FROM t").names, dropped));
    CHECK(overlap(source.facts("TABLE hiding").names, dropped));

    source.store.invalidate(dropped, ++source.now);
    CHECK(source.store.last_wide_ddl() == source.now);
    CHECK(source.store.use({entry_kind::function_name, 0, "lower"}, source.now).is_fresh);
    source.rows[{entry_kind::relation_name, 0, "hiding"}] = {{"match", 20'003, "b"}};
    CHECK(source.facts("TABLE hiding").tables == name_list{"b.hiding"});
    CHECK_FALSE(source.store.use({entry_kind::relation, 20'001}, source.now).is_fresh);
    CHECK(source.worst == catalog_store::change::none);
}

TEST_CASE("A new table can shadow another only if the search_path contains both")
{
    row_source source;
    source.rows[{entry_kind::search_path}].push_back({"schema", 2, "62"});  // "b"
    const auto is_rival_in = [&source](const std::string& schema, oid id) {
        source.table(id, schema, "t");
        const entry_key key{entry_kind::relation_name, 0, "t"};
        source.store.put(key, make_entry(key, source.rows[key], nullptr), source.now);
        return resolve_text(source.store, source.now, "key", *analyze("TABLE t", {}))
            .may_shadow_object;
    };
    source.table(20'001, "b", "t");
    source.facts("TABLE t");
    CHECK_FALSE(is_rival_in("tenant", 20'002));
    CHECK(is_rival_in("a", 20'003));
    CHECK_FALSE(
        resolve_text(source.store, source.now, "key", *analyze("TABLE t", {})).may_shadow_object);
}

TEST_CASE("DDL on roles and tablespaces needs no lookup")
{
    for (const char* sql : {"CREATE ROLE r", "ALTER ROLE r LOGIN", "GRANT r TO s", "DROP ROLE r",
                            "DROP TABLESPACE s"})
        CHECK(has_no_catalog_names(*analyze(sql, {})));
    // These statements fire event triggers, which must be looked up in the catalog.
    for (const char* sql : {"DROP OWNED BY r", "CREATE SCHEMA s", "GRANT USAGE ON SCHEMA s TO r",
                            "DROP SERVER s", "CREATE ROLE r; CREATE TABLE t ()"})
        CHECK_FALSE(has_no_catalog_names(*analyze(sql, {})));
}

TEST_CASE("The catalog cache keeps the entries in use, within its size limit")
{
    row_source source;
    source.table(20'001, "a", "t");
    (void)source.facts("TABLE t");
    constexpr std::size_t bytes_max = 20'000;
    for (int i = 0; i < 1000; ++i) {
        CHECK(source.facts(fmt::format("TABLE t{}", i)).has_unresolved_name);
        (void)source.store.trim(bytes_max);
        REQUIRE(source.store.bytes() <= bytes_max);
        (void)source.facts("TABLE t");
        REQUIRE(source.read_count == 0);
    }
    for (int i = 0; i < 10; ++i) (void)source.store.begin_check(++source.now);
    (void)source.facts("TABLE t");
    CHECK(source.store.begin_check(++source.now).size() == 3);  // t, its name, the environment
}
