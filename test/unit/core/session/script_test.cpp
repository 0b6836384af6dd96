// Plays each script in every framing and pool mode: once undisturbed, and then with each kind of
// fault before each step of a server.

#include "test/unit/core/session/script_fixture.hpp"

#include "test/unit/rounds.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <cstdlib>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace pgtorii::core::model {
namespace {

/// Returns rounds of one request with one statement each. An empty statement is a pause.
std::vector<round> one_by_one(const std::vector<std::string>& statements)
{
    std::vector<round> rounds;
    for (const auto& each : statements)
        rounds.push_back(each.empty() ? round{} : round{request{each}});
    return rounds;
}

/// Returns a round of requests with one statement each, after the statements `before`, and a read
/// after it.
std::vector<round> pipelined(const std::vector<std::string>& statements,
                             const std::vector<std::string>& before = {})
{
    auto rounds = one_by_one(before);
    auto& all = rounds.emplace_back();
    for (const auto& each : statements) all.push_back({each});
    rounds.push_back({request{select(9)}});
    return rounds;
}

std::vector<round> in_one_request(const request& statements)
{
    return {{statements}, {request{select(9)}}};
}

const std::string trusting = "pin_unknown_functions = trust\n";
const std::string balancing = "load_balance_driver_transactions = on\n";
const std::string resolving = "resolve_commits = on\n";
const std::string on_primary = "load_balance_mode = off\n";
const std::string caching = "memory_cache_enabled = on\n";
const std::string causal = "causal_reads = global\ncausal_reads_timeout = 100ms\n";
const std::string hold_cursor = "DECLARE c CURSOR WITH HOLD FOR SELECT 1";
const std::string read_two_tables = "SELECT 1 FROM t, u";

const std::vector<script> scripts{
    {"reads and writes", trusting,
     one_by_one({select(1), insert(1), select(2), insert(2), select(3)})},
    {"a setting", "",
     one_by_one({select(1), "SET work_mem = '1MB'", select(2), insert(1), select(3)})},
    {"a statement that SQL has prepared", "",
     one_by_one({"PREPARE p7 AS " + select(7), "EXECUTE p7", insert(1), "EXECUTE p7"})},
    {"a transaction", trusting,
     one_by_one({"BEGIN", select(1), insert(1), select(2), "COMMIT", select(3)})},
    {"a rollback", "",
     one_by_one({"BEGIN", "SET work_mem = '1MB'", select(1), insert(1), "ROLLBACK", select(2),
                 insert(2), select(3)})},
    {"a reported setting in a transaction", "",
     one_by_one({"SET TimeZone = 'Asia/Tokyo'", "BEGIN", "SET TimeZone = 'Europe/Rome'", insert(1),
                 "COMMIT AND CHAIN", insert(2), "ROLLBACK", "ROLLBACK AND CHAIN"})},
    {"a transaction that only reads", "",
     one_by_one(
         {"BEGIN", "SET LOCAL work_mem = '2MB'", select(1), select(2), "COMMIT", select(3)})},
    {"a savepoint", "",
     one_by_one({"BEGIN", "SAVEPOINT s", select(1), insert(1), "ROLLBACK TO s", insert(2), "COMMIT",
                 select(2)})},
    {"savepoints without a write", "",
     one_by_one({"BEGIN", "SAVEPOINT s", "ROLLBACK TO s", select(1), "RELEASE s", "COMMIT"})},
    {"a deferred BEGIN before reads", balancing,
     one_by_one({"BEGIN", select(1), select(2), "COMMIT", select(3)})},
    {"a deferred BEGIN before a write", balancing,
     one_by_one({"BEGIN", insert(1), select(1), "COMMIT", select(2)})},
    {"a deferred BEGIN that expires", balancing,
     one_by_one({"BEGIN", select(1), "", insert(1), "COMMIT", select(2)})},
    {"a deferred BEGIN before a pipeline",
     balancing,
     {{request{"BEGIN"}},
      {request{select(1)}},
      {request{select(2)}, request{"COMMIT"}},
      {},
      {request{insert(1)}}}},
    {"a pipeline of reads", "", pipelined({select(1), select(2), select(3)})},
    {"a pipeline of writes", trusting, pipelined({insert(1), select(1), insert(2), select(2)})},
    {"a pipeline of writes to a single server", on_primary,
     pipelined({insert(1), insert(2), select(1), insert(3)})},
    {"a pipelined transaction", trusting,
     pipelined({"BEGIN", insert(1), select(1), "COMMIT", insert(2)})},
    {"a pipeline with a setting", "",
     pipelined({select(1), "SET work_mem = '1MB'", select(2), insert(1)})},
    {"several statements in a request", "", in_one_request({select(1), insert(1), select(2)})},
    {"a new read before a write in a request",
     "",
     {{request{select(1)}}, {request{read_two_tables, insert(1)}}},
     false,
     true},
    {"a transaction in a request", balancing,
     in_one_request({"BEGIN", select(1), insert(1), "COMMIT"})},
    {"cached reads", caching + on_primary,
     one_by_one({select(1), select(1), select(1), insert(1), select(1), select(1), select(1)})},
    {"cached reads from a standby", caching,
     one_by_one({select(1), select(1), select(1), insert(1), select(1)})},
    {"a cached read around a transaction", caching + on_primary,
     one_by_one({select(1), select(1), "BEGIN", insert(1), select(1), "COMMIT", select(1)})},
    {"cached reads before a pipeline", caching + on_primary,
     pipelined({select(2), insert(2)}, {insert(1), select(1), select(1)})},
    {"cached reads from a standby that lags", caching,
     one_by_one(
         {read_two_tables, insert(1), read_two_tables, read_two_tables, "", read_two_tables}),
     true},
    {"causal reads", causal, one_by_one({select(1), insert(1), select(2), insert(2), select(3)}),
     true},
    {"resolved writes", resolving, one_by_one({insert(1), select(1), insert(2), select(2)})},
    {"a pipeline of resolved transactions", resolving,
     pipelined({"BEGIN", insert(1), "COMMIT", insert(2), insert(3)})},
    {"a resolved transaction", resolving, one_by_one({"BEGIN", insert(1), "COMMIT", select(1)})},
    {"a commit that restores a reported setting", resolving,
     one_by_one({"BEGIN", "SET LOCAL TimeZone = 'Asia/Tokyo'", insert(1), "COMMIT", select(1)})},
    {"a function that writes", on_primary,
     one_by_one({"SELECT writes(1)", "SELECT writes(2)", select(1)})},
    {"a read that may write", on_primary, one_by_one({"SELECT (1) FROM writing_view", select(1)})},
    {"a function that leaves a setting", "", one_by_one({"SELECT secretly_sets(1)", select(1)})},
    {"two reasons to pin", "",
     one_by_one({hold_cursor, "SELECT pg_advisory_lock(1)", "CLOSE c", insert(1),
                 "SELECT pg_advisory_unlock(1)"})},
    {"a statement that was prepared under another time zone", "",
     one_by_one(
         {"PREPARE p7 AS " + select(7), "SET TimeZone = 'Asia/Tokyo'", "EXECUTE p7", select(1)})},
    {"a read under a local time zone", on_primary,
     one_by_one({"BEGIN", "SET LOCAL TimeZone = 'Asia/Tokyo'", select(1), "COMMIT", ""})},
    {"a transaction behind a write in a pipeline", on_primary,
     pipelined({insert(2), "BEGIN", insert(3), "COMMIT"}, {insert(1)})},
    {"a COMMIT that rolls back", "",
     one_by_one({"BEGIN", "SET work_mem = '1MB'", "SAVEPOINT s", "SELECT 1/0", "COMMIT", select(1),
                 insert(1)})},
    {"a write before a ROLLBACK in a request",
     "",
     {{request{"BEGIN"}}, {request{insert(1), "ROLLBACK"}}}},
    {"a chain of snapshots", caching + on_primary,
     one_by_one({begin_snapshot, "ROLLBACK AND CHAIN", select(1), "ROLLBACK AND CHAIN", select(1),
                 select(2), "COMMIT"})},
    {"statements after a COMMIT",
     "",
     {{request{"BEGIN"}}, {request{insert(1)}}, {request{"COMMIT", insert(2)}}}},
    {.name = "the sequence values of another client",
     .parameters = on_primary,
     .rounds = {{request{currval}},
                {request{"BEGIN"}},
                {request{"SELECT 1/0"}},
                {request{"ROLLBACK", currval}}},
     .has_predecessor = true},
    {.name = "the sequence values of another client in a pipeline",
     .parameters = on_primary,
     .rounds = pipelined({select(1), currval}, {select(1)}),
     .has_predecessor = true},
    {.name = "a sequence before currval() in a pipeline",
     .parameters = on_primary,
     .rounds = pipelined({"SELECT nextval('r')", currval}),
     .has_predecessor = true},
    {.name = "a sequence in a transaction after another client",
     .parameters = on_primary,
     .rounds = one_by_one({"BEGIN", setval(1), currval, "COMMIT"}),
     .has_predecessor = true},
    {.name = "a sequence beside the values of another client",
     .parameters = on_primary,
     .rounds = one_by_one({"SELECT nextval('r')", currval}),
     .has_predecessor = true},
};

const script& script_named(std::string_view name)
{
    return *std::ranges::find(scripts, name, &script::name);
}

bool has_run(const server& where, std::string_view sql)
{
    return std::ranges::count(where.statements(), sql) > 0;
}

}  // namespace

TEST_CASE("A scripted session tells its client the truth, whatever fails at whichever step")
{
    const auto& played = scripts.at(GENERATE(range(std::size_t{0}, scripts.size())));
    const std::string mode = GENERATE("session", "transaction");
    const auto form = GENERATE(framing::simple, framing::unnamed, framing::prepared,
                               framing::flushed, framing::without_sync);
    if (form >= framing::flushed && !has_batch(played)) return;
    if (played.has_predecessor && mode == "session") return;
    const auto what = static_cast<fault>(GENERATE(range(0, static_cast<int>(fault::count))));
    // The framings share the steps. With PGTORII_EVERY_STEP, they share only those for the faults
    // that act later or take longer.
    const int stride = (what > fault::slow_servers ? 3 : 1) *
                       std::max(std::getenv("PGTORII_EVERY_STEP") ? 1 : 3, 50 / test::rounds(50));
    const int first = static_cast<int>(played.name.size()) + std::to_underlying(form);
    for (int step = first % stride;; step += stride) {
        CAPTURE(played.name, mode, form, what, step);
        script_fixture fixture{played.parameters + "pool_mode = " + mode};
        if (!check_script(fixture, played, form, what, step)) break;
        // The outcome is unknown only if the standby has not confirmed the commit.
        if (played.parameters == resolving && what != fault::silent_standby &&
            what != fault::lost_during_wait && what != fault::outage)
            CHECK_FALSE(fixture.interruptions().contains("08007"));
    }
}

TEST_CASE("Each deferred transaction gets its own settings and statements on the primary")
{
    script played{"", "load_balance_after_set_config = on", reading_transactions(5)};
    played.rounds.append_range(one_by_one(
        {"BEGIN", "SET LOCAL work_mem = '1MB'", select(1), insert(1), select(1), "COMMIT", "BEGIN",
         "SET LOCAL work_mem = '2MB'", select(1), insert(2), select(1), "COMMIT"}));
    const auto form = GENERATE(framing::simple, framing::unnamed, framing::prepared);
    script_fixture fixture{played.parameters};
    check_script(fixture, played, form, fault::none, 0);
    CHECK(has_run(fixture.standby(), "SET LOCAL work_mem = '2MB'"));

    // The unnamed statement outlasts a BEGIN that pgtorii sends with another one.
    const script reusing{"", balancing,
                         one_by_one({"BEGIN", insert(1), "COMMIT", insert(2), "BEGIN", insert(1),
                                     insert(2), "COMMIT"})};
    script_fixture other{reusing.parameters};
    check_script(other, reusing, framing::reused_unnamed, fault::none, 0);
}

// If pgtorii sent such a statement to the primary for another reason, it could not know of the
// write.
TEST_CASE("A transaction keeps the write of a read that a standby has refused")
{
    const std::string first = "SELECT secretly_writes(1)";
    const script played{"", "",
                        one_by_one({"BEGIN", first, select(1), "COMMIT", "BEGIN",
                                    "SELECT secretly_writes(2)", select(1), "COMMIT"})};
    const auto form = GENERATE(framing::simple, framing::unnamed, framing::prepared);
    const auto what = GENERATE(fault::none, fault::primary_crash, fault::late_primary_crash);
    for (int step = 0;; step += 50 / test::rounds(50)) {
        CAPTURE(form, what, step);
        script_fixture fixture{played.parameters};
        const bool was_injected = check_script(fixture, played, form, what, step);
        if (what == fault::none) CHECK(has_run(fixture.standby(), first));
        if (!was_injected) break;
    }
}

TEST_CASE("A read of a pipeline that a standby has refused runs on the primary")
{
    const script played{"", "",
                        pipelined({select(1), "SELECT secretly_writes(1)", select(2)},
                                  {select(1), "SELECT secretly_writes(0)"})};
    const auto form = GENERATE(framing::simple, framing::unnamed, framing::prepared);
    for (int step = 0;; step += 50 / test::rounds(50)) {
        CAPTURE(form, step);
        script_fixture fixture{played.parameters};
        if (!check_script(fixture, played, form, fault::late_other_client, step)) break;
    }
}

TEST_CASE("The query cache does not answer an Execute with a row limit")
{
    const auto& played = script_named("cached reads");
    script_fixture fixture{played.parameters};
    check_script(fixture, played, framing::one_row, fault::none, 0);
    CHECK(std::ranges::count(fixture.primary().statements(), select(1)) < 6);
}

TEST_CASE("The scripts take the paths that they are named for")
{
    const auto form = GENERATE(framing::simple, framing::unnamed);
    const auto played = [form](std::string_view name) {
        const auto& chosen = script_named(name);
        auto fixture =
            std::make_unique<script_fixture>(chosen.parameters + "pool_mode = transaction");
        fixture->play(chosen, form);
        return fixture;
    };
    CHECK(has_run(played("reads and writes")->standby(), select(3)));
    CHECK(has_run(played("causal reads")->standby(), select(3)));
    const auto deferred = played("a deferred BEGIN before reads");
    CHECK(has_run(deferred->standby(), select(2)));
    CHECK_FALSE(has_run(deferred->primary(), "COMMIT"));
    CHECK(has_run(played("a resolved transaction")->primary(), commit_mark::sql));
    CHECK(std::ranges::count(played("cached reads")->primary().statements(), select(1)) < 6);
    CHECK(std::ranges::count(played("cached reads from a standby")->standby().statements(),
                             select(1)) < 4);
    CHECK(
        has_run(played("a function that leaves a setting")->standby(), "SELECT secretly_sets(1)"));
}

}  // namespace pgtorii::core::model
