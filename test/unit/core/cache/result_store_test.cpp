#include "core/cache/result_store.hpp"

#include "test/unit/rounds.hpp"

#include <catch2/catch.hpp>

#include <atomic>
#include <chrono>
#include <random>
#include <string>
#include <thread>
#include <vector>

using namespace pgtorii::core;

namespace {

constexpr std::size_t ample_bytes = 1'000'000;

cached_result result_of(std::string rows, const std::vector<table_versions::pointer>& tables)
{
    cached_result made;
    made.rows = std::move(rows);
    for (const auto& each : tables) made.dependencies.push_back({each, each->now()});
    return made;
}

std::string cached_rows_for(result_store& store, std::string_view key,
                            pgtorii::clock::time_point now = {})
{
    std::string rows;
    store.find(0, key, now, [&rows](const cached_result& result) {
        rows = result.rows;
        return true;
    });
    return rows;
}

}  // namespace

TEST_CASE("A cached result is returned until one of its tables is written")
{
    table_versions tables{[] { return 0; }};
    const auto a = tables.of("d", "public.a");
    const auto b = tables.of("d", "public.b");
    result_store store{{.bytes_max = ample_bytes, .count_max = 10}, 1, 1};
    store.add("key", result_of("rows", {a}));
    CHECK(cached_rows_for(store, "key") == "rows");
    CHECK(cached_rows_for(store, "kex").empty());
    b->begin_write();
    b->end_write(0);
    CHECK(cached_rows_for(store, "key") == "rows");
    a->begin_write();
    CHECK(cached_rows_for(store, "key").empty());
    a->end_write(0);
    CHECK(cached_rows_for(store, "key").empty());
    CHECK(tables.of("d", "public.a") == a);
    CHECK(tables.of("e", "public.a") != a);
}

TEST_CASE("A cached result expires after its lifetime")
{
    result_store store{
        {.bytes_max = ample_bytes, .count_max = 10, .life_time = std::chrono::seconds{5}}, 1, 1};
    store.add("key", result_of("rows", {}));
    CHECK(cached_rows_for(store, "key", pgtorii::clock::time_point{std::chrono::seconds{4}}) ==
          "rows");
    CHECK(
        cached_rows_for(store, "key", pgtorii::clock::time_point{std::chrono::seconds{5}}).empty());
}

TEST_CASE("Unused results are evicted first")
{
    const std::string rows(1000, 'x');
    result_store store{{.bytes_max = 10'000, .count_max = 100}, 1, 1};
    store.add("used", result_of(rows, {}));
    for (int i = 0; i < 100; ++i) {
        REQUIRE(cached_rows_for(store, "used") == rows);
        store.add(std::to_string(i), result_of(rows, {}));
        REQUIRE(store.now().bytes <= 10'000);
    }
    CHECK(cached_rows_for(store, "99") == rows);
    CHECK(cached_rows_for(store, "1").empty());
    CHECK(store.now().evicted_count > 90);
    store.add("huge", result_of(std::string(10'000, 'x'), {}));
    CHECK(cached_rows_for(store, "huge").empty());
    store.erase("used");
    CHECK(cached_rows_for(store, "used").empty());
    store.clear();
    CHECK(store.now().count == 0);
    CHECK(store.now().bytes == 0);
}

TEST_CASE("An eviction scans few results, even if all are in use")
{
    constexpr std::size_t count = 1000;
    result_store store{{.bytes_max = 100 * ample_bytes, .count_max = count}, 1, 1};
    for (std::size_t i = 0; i < count; ++i) store.add(std::to_string(i), result_of("row", {}));
    for (std::size_t i = 0; i < count; ++i)
        REQUIRE(cached_rows_for(store, std::to_string(i)) == "row");
    store.add("new", result_of("row", {}));
    CHECK(cached_rows_for(store, "new") == "row");
    CHECK(cached_rows_for(store, "0") == "row");
    CHECK(cached_rows_for(store, "100").empty());
    CHECK(store.now().count == count);
}

TEST_CASE("The result store agrees with a plain hash map")
{
    for (unsigned seed = 1; seed <= pgtorii::test::rounds(50U); ++seed) {
        INFO("seed " << seed);
        std::mt19937 random{seed};
        result_store store{{.bytes_max = ample_bytes, .count_max = 1000}, 1, seed};
        std::unordered_map<std::string, std::string> model;
        for (int i = 0; i < 300; ++i) {
            const auto key = std::to_string(random() % 40);
            if (random() % 4 == 0) {
                store.erase(key);
                model.erase(key);
            } else {
                model[key] = std::to_string(i);
                store.add(key, result_of(model[key], {}));
            }
            for (int each = 0; each < 40; ++each) {
                const auto known = model.find(std::to_string(each));
                REQUIRE(cached_rows_for(store, std::to_string(each)) ==
                        (known == model.end() ? "" : known->second));
            }
        }
    }
}

TEST_CASE("Lock-free readers see intact results during replacement and eviction")
{
    constexpr int reader_count = 3;
    table_versions tables{[] { return 0; }};
    const auto table = tables.of("d", "t");
    result_store store{{.bytes_max = 20'000, .count_max = 20}, reader_count, 1};
    std::atomic<bool> is_over{false};
    std::atomic<int> torn_count{0};
    std::vector<std::thread> readers;
    for (int reader = 0; reader < reader_count; ++reader) {
        readers.emplace_back([&, reader] {
            std::mt19937 random{static_cast<unsigned>(reader)};
            while (!is_over) {
                const auto key = std::to_string(random() % 50);
                store.find(static_cast<std::size_t>(reader), key, {}, [&](const auto& result) {
                    if (result.rows != std::string(500, key.back())) ++torn_count;
                    return true;
                });
            }
        });
    }
    std::mt19937 random{9};  // NOLINT: a fixed seed makes failures reproducible
    for (int i = 0; i < 20'000; ++i) {
        const auto key = std::to_string(random() % 50);
        if (random() % 100 == 0) {
            table->begin_write();
            table->end_write(0);
        }
        store.add(key, result_of(std::string(500, key.back()), {table}));
    }
    is_over = true;
    for (auto& each : readers) each.join();
    CHECK(torn_count == 0);
}
