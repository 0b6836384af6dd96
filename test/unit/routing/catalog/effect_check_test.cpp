#include "routing/catalog/effect_check.hpp"

#include <catch2/catch.hpp>
#include <fmt/format.h>

#include <algorithm>

using namespace pgtorii::routing;

namespace {

/// Parses a made-up result of the query that detects DDL by the catalogs' statistics. `first` has
/// the counters of pg_class, and `others` those of each other catalog.
effect_check check_with_counters(int scans, std::string first, std::string_view others,
                                 const counter_baseline& last = {}, std::string_view counts = "on")
{
    for (int i = 0; i < 18; ++i) first.append(",").append(others);
    auto value =
        fmt::format("{0}|{1}|{1}|start|{2}|{{74,22412e22}}|UTF8|u|none|a, b", counts, scans, first);
    std::ranges::replace(value, '|', '\x01');
    return effect_check::read(value, last).value_or(effect_check{});
}

}  // namespace

TEST_CASE("Counters prove that a connection has run no DDL only if none can have been missed")
{
    constexpr auto quiet = "0 0 0 5 5 5";
    const auto before = check_with_counters(0, quiet, quiet);
    CHECK(before.temporary_names == std::vector<std::string>{"t", "A."});
    CHECK(before.changes_since({}) == ddl_scope::cluster);
    CHECK(before.changes_since(before.shared) == ddl_scope::none);
    CHECK(check_with_counters(0, "0 0 0 6 5 5", quiet).changes_since(before.shared) ==
          ddl_scope::relations);
    CHECK(check_with_counters(1, "0 0 0 6 5 5", quiet).changes_since(before.shared) ==
          ddl_scope::none);
    CHECK(check_with_counters(1, quiet, quiet, {}, "off").changes_since(before.shared) ==
          ddl_scope::cluster);
    CHECK(check_with_counters(0, "0 0 0", "0 0 0").changes_since({}) ==
          ddl_scope::cluster);  // PostgreSQL 14
    CHECK(check_with_counters(1, "0 0 0", "0 0 0").changes_since({}) == ddl_scope::none);

    const auto after_ddl = check_with_counters(3, "1 0 0 5 5 5", quiet);
    CHECK(after_ddl.pending == ddl_scope::relations);
    CHECK(check_with_counters(4, "1 0 0 5 5 5", quiet, after_ddl.baseline).pending ==
          ddl_scope::none);
    CHECK(check_with_counters(4, "2 0 0 5 5 5", quiet, after_ddl.baseline).pending ==
          ddl_scope::relations);
    CHECK(check_with_counters(3, "1 0 0 6 5 5", quiet, after_ddl.baseline).pending ==
          ddl_scope::relations);
    CHECK_FALSE(effect_check::read("on"));
}

TEST_CASE("Counters that were pending at the last check are no DDL once they are reported")
{
    constexpr auto quiet = "0 0 0 5 5 5";
    const auto before = check_with_counters(0, quiet, quiet);
    const auto baseline = check_with_counters(3, "2 1 0 5 5 5", quiet).baseline;
    const auto changes = [&](const char* counters, const counter_baseline& last) {
        return check_with_counters(0, counters, quiet, last).changes_since(before.shared);
    };
    CHECK(changes("0 0 0 7 6 5", {}) == ddl_scope::relations);
    CHECK(changes("0 0 0 7 6 5", baseline) == ddl_scope::none);
    CHECK(changes("0 0 0 7 7 5", baseline) == ddl_scope::relations);
    CHECK(changes("0 0 1 7 6 5", baseline) == ddl_scope::relations);
    CHECK(changes("7 6 5 0 0 0", baseline) == ddl_scope::relations);  // after pg_stat_reset()
    // PostgreSQL 14 has no shared counters to compare.
    CHECK(
        check_with_counters(0, "0 0 0", "0 0 0", check_with_counters(0, "0 0 0", "0 0 0").baseline)
            .changes_since({}) == ddl_scope::cluster);
}
