#include "core/cache/cache_key.hpp"
#include "core/cache/query_cache.hpp"
#include "core/cache/recording.hpp"
#include "protocol/writer.hpp"

#include <catch2/catch.hpp>

#include <string>
#include <vector>

using namespace pgtorii;
using namespace pgtorii::core;

namespace {

/// Returns a server's messages for a SELECT, from RowDescription to ReadyForQuery.
std::string select_reply_with_rows(std::size_t row_count)
{
    protocol::message_buffer out;
    out.row_description({"a"});
    for (std::size_t i = 0; i < row_count; ++i) {
        const std::string value = std::to_string(i);
        out.data_row(std::span<const std::string>{&value, 1});
    }
    out.command_complete("SELECT " + std::to_string(row_count));
    out.ready_for_query('I');
    return {reinterpret_cast<const char*>(out.bytes().data()), out.size()};
}

/// Returns the cache key of a database, a user, a query text and further parts.
std::string key_of(std::string_view database, std::string_view user, std::string_view sql,
                   std::initializer_list<std::string_view> more = {})
{
    std::string buffer = "what was there before";
    cache_key key{buffer, database, user, sql};
    for (const auto each : more) key.add(each);
    return std::string{key.text()};
}

std::span<const std::byte> bytes_of(const std::string& text)
{
    return std::as_bytes(std::span{text});
}

}  // namespace

TEST_CASE("A result is recorded unchanged, wherever it is split")
{
    const auto whole = select_reply_with_rows(3);
    for (std::size_t cut = 0; cut < whole.size(); ++cut) {
        recording made{"key", 0, {}, whole.size()};
        made.add(bytes_of(whole.substr(0, cut)));
        made.add(bytes_of(whole.substr(cut)));
        const auto result = made.finish();
        REQUIRE(result);
        CHECK(result->description + result->rows + whole.substr(whole.size() - 6) == whole);
    }
    SECTION("an incomplete or oversized result is not recorded")
    {
        for (std::size_t size = 0; size < whole.size(); ++size) {
            recording made{"key", 0, {}, whole.size()};
            made.add(bytes_of(whole.substr(0, size)));
            const auto result = made.finish();
            // Only ReadyForQuery may be missing.
            CHECK(result.has_value() == (size == whole.size() - 6));
        }
        recording made{"key", 0, {}, whole.size() - 1};
        made.add(bytes_of(whole));
        CHECK(made.is_too_large());
        CHECK_FALSE(made.finish());
    }
    SECTION("a result with a notice is not recorded")
    {
        protocol::message_buffer notice;
        notice.notice_response({.severity = "NOTICE", .sqlstate = "00000", .message = "hello"});
        recording made{"key", 0, {}, 1000};
        made.add(notice.bytes());
        made.add(bytes_of(whole));
        CHECK_FALSE(made.finish());
    }
}

TEST_CASE("Keys are equal only if all their parts are")
{
    CHECK(key_of("d", "u", "sql") == key_of("d", "u", "sql"));
    CHECK(key_of("d", "us", "ql") != key_of("d", "u", "sql"));
    CHECK(key_of("d", "u", "s", {"ab", "c"}) != key_of("d", "u", "s", {"a", "bc"}));
    CHECK(key_of("d", "u", "s", {"ab"}) != key_of("d", "u", "s"));
}

TEST_CASE("No cached result of a table is valid while a write to it may be committing")
{
    table_versions tables{[] { return 7; }};
    const auto table = tables.of("d", "public.t");
    const auto before = table->now();
    CHECK(table->ticket() == 7);  // earlier writes are unknown
    pending_writes writes;
    writes.add(table);
    writes.add(table);
    CHECK(table->now() == before);  // the write cannot commit yet
    writes.begin();
    CHECK_FALSE(table_version::is_quiet(table->now()));
    {
        pending_writes others;
        others.add(table);
        others.begin();
        writes.end(9);
        CHECK_FALSE(table_version::is_quiet(table->now()));
        CHECK(table->ticket() == 9);
    }  // the other session ends
    CHECK(table_version::is_quiet(table->now()));
    CHECK(table->now() != before);
    CHECK(writes.is_empty());
}

TEST_CASE("All cached results of a query text are invalidated, whatever their parameters")
{
    query_cache cache{{.bytes_max = 100'000, .count_max = 100}, 1, [] { return 0; }};
    cache.results.add(key_of("d", "u", "SELECT 1", {"x"}), {});
    cache.results.add(key_of("d", "u", "SELECT 1", {"y"}), {});
    cache.results.add(key_of("d", "v", "SELECT 1"), {});
    cache.results.add(key_of("d", "u", "SELECT 12"), {});
    CHECK(cache.forget("d", "u", "SELECT 1"));
    CHECK_FALSE(cache.forget("d", "u", "SELECT 1"));
    cache.count_hit(0);
    cache.count_miss(0, routing::cache_refusal::changing);
    const auto report = report_of(&cache);
    CHECK(report.store.count == 2);
    CHECK(report.hits == 1);
    CHECK(report.miss_count() == 1);
    cache.invalidate_all();
    CHECK(report_of(&cache).store.count == 0);
    CHECK_FALSE(report_of(nullptr).is_on);
}

TEST_CASE("A worker caches a limited number of first runs each second")
{
    cache_admission admission;
    const auto now = clock::time_point{} + std::chrono::hours{1};
    for (int i = 0; i < cache_admission::first_runs_max; ++i)
        REQUIRE(admission.admit_first_run(now));
    CHECK_FALSE(admission.admit_first_run(now + std::chrono::milliseconds{999}));
    CHECK(admission.admit_first_run(now + std::chrono::seconds{1}));
}

TEST_CASE("Reads wait for a lagging standby during a hundredth of the time")
{
    using std::chrono::milliseconds;
    const milliseconds limit{100};
    const milliseconds length{GENERATE(5, 100)};
    cache_admission admission;
    milliseconds waited{0};
    for (milliseconds at{0}; at < std::chrono::seconds{100}; at += length) {
        const auto now = clock::time_point{} + at;
        if (!admission.may_wait(now)) continue;
        admission.begin_wait(now, limit);
        admission.end_wait(limit - length);
        waited += length;
    }
    CHECK(waited == std::chrono::seconds{1} + cache_admission::wait_burst);
}
