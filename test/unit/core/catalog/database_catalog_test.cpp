#include "core/catalog/database_catalog.hpp"

#include "routing/catalog/catalog_rows.hpp"
#include "routing/sql/analyze.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii;
using namespace std::chrono_literals;
using core::database_catalog;

TEST_CASE("A catalog is confirmed for two intervals, and a check is due after one")
{
    database_catalog catalog;
    const auto start = clock::now();
    CHECK_FALSE(catalog.is_confirmed(start));
    database_catalog::check first{start, 1h, "1:1:"};
    catalog.begin_check(first);
    catalog.end_check(first);
    CHECK_FALSE(catalog.is_due(start + 59min));
    CHECK(catalog.claim_check(start + 1h));
    CHECK_FALSE(catalog.claim_check(start + 1h));
    CHECK(catalog.claim_check(start + 1h + 1s));
    CHECK(catalog.is_confirmed(start + 119min));
    CHECK_FALSE(catalog.is_confirmed(start + 2h));

    const auto cache_name = [&catalog](routing::oid table, bool is_from_primary = true) {
        const routing::entry_key key{routing::entry_kind::relation_name, 0, "t"};
        const std::vector<routing::catalog_row> rows{{"match", table, "a"}};
        return catalog.put({{key, routing::make_entry(key, rows)}}, catalog.revision(),
                           is_from_primary, [] {});
    };
    const auto keys_to_check = [&](const std::string& snapshot) {
        database_catalog::check next{start + 1h, 1h, snapshot};
        catalog.begin_check(next);
        return next.keys.size();
    };
    cache_name(20'000);
    (void)catalog.resolve({}, *routing::analyze("TABLE t", {}), catalog.revision());
    const auto begun = catalog.revision();

    SECTION("a check reads the entries in use, unless nothing has been committed")
    {
        CHECK(keys_to_check("1:1:") == 0);
        CHECK(keys_to_check("2:2:") == 1);
        CHECK(keys_to_check("") == 1);
        CHECK_FALSE(catalog.is_confirmed(start + 2h));
        cache_name(20'000, false);
        CHECK(keys_to_check("1:1:") == 1);
    }
    SECTION("only a difference starts a new generation")
    {
        cache_name(20'000);
        CHECK(catalog.generation == 0);
        CHECK(catalog.is_unchanged_since(start));
        cache_name(20'001);
        CHECK(catalog.generation == 1);
        CHECK_FALSE(catalog.is_unchanged_since(start));
        CHECK(catalog.has_changed_since(begun, 0));
    }
    SECTION("DDL outdates the requests that use its names, and suspected DDL outdates all")
    {
        const auto names = routing::mask_of("t");
        catalog.changed(routing::ddl_scope::relations, names);
        CHECK(catalog.has_changed_since(begun, names));
        CHECK_FALSE(catalog.has_changed_since(begun, ~names));
        catalog.suspect(routing::ddl_scope::relations);
        CHECK(catalog.has_changed_since(begun, ~names));
        CHECK(catalog.min_revision_for(begun) == begun);
    }
    SECTION("DDL outdates the connections that have used an entry which it makes stale, once")
    {
        const auto names = routing::mask_of("t");
        core::judged_names related;
        core::judged_names unrelated;
        related.add(names);
        unrelated.add(~names);
        catalog.changed(routing::ddl_scope::relations, names);
        CHECK_FALSE(catalog.take_outdated(unrelated));
        CHECK(catalog.take_outdated(related));
        CHECK_FALSE(catalog.take_outdated(related));
        catalog.changed(routing::ddl_scope::database, names);
        CHECK_FALSE(catalog.take_outdated(unrelated));
        catalog.changed(routing::ddl_scope::database, routing::all_names);
        CHECK(catalog.take_outdated(unrelated));
    }
    SECTION("a search path expires")
    {
        const auto lacks_path = [&catalog] {
            const auto missing =
                catalog.resolve({}, *routing::analyze("SELECT 1", {}), catalog.revision()).missing;
            const std::vector<routing::catalog_row> rows{{"version"}};
            for (const auto& key : missing)
                catalog.put({{key, routing::make_entry(key, rows)}}, catalog.revision(), true,
                            [] {});
            return !missing.empty() && missing.back().kind == routing::entry_kind::search_path;
        };
        (void)lacks_path();  // the first call only caches the entry for roles and schemas
        CHECK(lacks_path());
        CHECK_FALSE(lacks_path());
        keys_to_check("1:1:");
        CHECK(lacks_path());
    }
    SECTION("a new version in memcached concerns the requests under way, too")
    {
        catalog.note_shared_version("a");
        const auto floor = catalog.min_revision_for(begun);
        CHECK(floor > begun);
        catalog.note_shared_version("a");
        CHECK(catalog.min_revision_for(begun) == floor);
    }
}
