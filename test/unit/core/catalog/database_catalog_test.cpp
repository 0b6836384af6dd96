#include "core/catalog/database_catalog.hpp"

#include <catch2/catch.hpp>

#include <chrono>

TEST_CASE("A catalog is used only while its stamp is recent")
{
    using namespace std::chrono_literals;
    using pgtorii::core::database_catalog;
    using finding = database_catalog::finding;
    const pgtorii::clock::time_point start{1h};
    database_catalog catalog;
    const auto check = [&](const char* stamp, pgtorii::clock::duration at) {
        return catalog.end_check(catalog.begin_check(start + at), stamp, 10s);
    };
    CHECK_FALSE(catalog.is_confirmed(start));
    REQUIRE(check("a", 0s) == finding::first);
    CHECK_FALSE(catalog.is_due(start + 9s));
    CHECK(catalog.is_confirmed(start + 19s));
    CHECK_FALSE(catalog.is_confirmed(start + 20s));

    SECTION("one caller renews it")
    {
        CHECK(catalog.claim_check(start + 10s));
        CHECK_FALSE(catalog.claim_check(start + 10s));
        CHECK(catalog.claim_check(start + 11s));
        CHECK(check("a", 11s) == finding::same);
        CHECK(catalog.is_confirmed(start + 30s));
        CHECK(catalog.generation == 0);
    }
    SECTION("another stamp, or none, begins a generation")
    {
        CHECK(check("b", 1s) == finding::changed);
        CHECK(check("", 2s) == finding::changed);
        CHECK(check("", 3s) == finding::changed);
        CHECK(catalog.generation == 3);
    }
    SECTION("a check that began before a doubt does not end it")
    {
        const auto asked = catalog.begin_check(start);
        catalog.doubt();
        CHECK(catalog.end_check(asked, "a", 10s) == finding::same);
        CHECK_FALSE(catalog.is_confirmed(start));
        CHECK(check("a", 1s) == finding::same);
    }
    SECTION("a transaction's facts are confirmed unless objects have changed since it began")
    {
        check("stamp 7 1:10 2:20 3:30 4:40", 1s);
        const auto began = pgtorii::clock::now() + 1ns;
        CHECK(catalog.is_unchanged_since(began, "stamp 7 1:10 2:20 3:30 4:40"));
        CHECK(catalog.is_unchanged_since(began, "stamp -8 1:10 2:20 4:39 4:40"));  // roles
        for (const auto* const other :
             {"stamp 7 1:11 2:20 3:30 4:40", "stamp 7 1:10 2:21 3:30 4:40",
              "stamp 7 1:10 2:20 3:30 4:41", "stamp", "stamp 7", ""})
            CHECK_FALSE(catalog.is_unchanged_since(began, other));
        const auto before_ddl = pgtorii::clock::now();
        check("stamp 7 1:11 2:20 3:30 4:40", 2s);
        CHECK_FALSE(catalog.is_unchanged_since(before_ddl, "stamp 7 1:11 2:20 3:30 4:40"));
    }
    SECTION("known DDL is not found a second time")
    {
        const auto asked = catalog.begin_check(start);
        catalog.changed();
        CHECK(catalog.end_check(asked, "a", 10s) == finding::outdated);
        CHECK_FALSE(catalog.is_confirmed(start));
        CHECK(check("b", 1s) == finding::first);
        CHECK(catalog.generation == 1);
    }
    SECTION("each new version in memcached is a doubt")
    {
        catalog.note_shared_version("x");
        CHECK_FALSE(catalog.is_confirmed(start));
        CHECK(check("a", 1s) == finding::same);
        catalog.note_shared_version("x");
        CHECK(catalog.is_confirmed(start + 1s));
    }
    SECTION("no counters prove nothing")
    {
        CHECK_FALSE(catalog.has_counters(""));
        catalog.keep_counters("7");
        CHECK(catalog.has_counters("7"));
        CHECK_FALSE(catalog.has_counters("8"));
    }
}
