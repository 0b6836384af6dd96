// Plays each script in every framing and pool mode: once undisturbed, and then with each kind of
// fault before each step of a server.

#include "test/unit/core/session/script_fixture.hpp"

#include "test/unit/rounds.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <set>
#include <string>
#include <vector>

namespace pgtorii::core::model {
namespace {

std::string insert(int value)
{
    return fmt::format("INSERT INTO t VALUES ({})", value);
}

/// Returns rounds of one request with one statement each. An empty statement is a pause.
std::vector<round> one_by_one(const std::vector<std::string>& statements)
{
    std::vector<round> rounds;
    for (const auto& each : statements)
        rounds.push_back(each.empty() ? round{} : round{request{each}});
    return rounds;
}

/// Returns a round of requests with one statement each, and a read after it.
std::vector<round> pipelined(const std::vector<std::string>& statements)
{
    round all;
    for (const auto& each : statements) all.push_back({each});
    return {all, {request{"SELECT 99"}}};
}

std::vector<round> in_one_request(const request& statements)
{
    return {{statements}, {request{"SELECT 99"}}};
}

const std::string balancing = "load_balance_driver_transactions = on\n";
const std::string resolving = "resolve_commits = on\n";

const std::string caching = "memory_cache_enabled = on\n";
const std::string caching_on_primary = caching + "load_balance_mode = off\n";

const std::vector<script> scripts{
    {"reads and writes", "",
     one_by_one({"SELECT 1", insert(1), "SELECT 2", insert(2), "SELECT 3"})},
    {"a setting", "",
     one_by_one({"SELECT 1", "SET work_mem = '1MB'", "SELECT 2", insert(1), "SELECT 3"})},
    {"a statement that SQL has prepared", "",
     one_by_one({"PREPARE p7 AS SELECT 7", "EXECUTE p7", insert(1), "EXECUTE p7"})},
    {"a transaction", "",
     one_by_one({"BEGIN", "SELECT 1", insert(1), "SELECT 2", "COMMIT", "SELECT 3"})},
    {"a rollback", "",
     one_by_one({"BEGIN", "SET work_mem = '1MB'", "SELECT 1", insert(1), "ROLLBACK", "SELECT 2"})},
    {"a transaction that only reads", "",
     one_by_one(
         {"BEGIN", "SET LOCAL work_mem = '2MB'", "SELECT 1", "SELECT 2", "COMMIT", "SELECT 3"})},
    {"a savepoint", "",
     one_by_one({"BEGIN", "SAVEPOINT s", "SELECT 1", insert(1), "ROLLBACK TO s", insert(2),
                 "COMMIT", "SELECT 2"})},
    {"a deferred BEGIN before reads", balancing,
     one_by_one({"BEGIN", "SELECT 1", "SELECT 2", "COMMIT", "SELECT 3"})},
    {"a deferred BEGIN before a write", balancing,
     one_by_one({"BEGIN", insert(1), "SELECT 1", "COMMIT", "SELECT 2"})},
    {"a deferred BEGIN that expires", balancing,
     one_by_one({"BEGIN", "SELECT 1", "", insert(1), "COMMIT", "SELECT 2"})},
    {"a deferred BEGIN before a pipeline",
     balancing,
     {{request{"BEGIN"}},
      {request{"SELECT 1"}},
      {request{"SELECT 2"}, request{"COMMIT"}},
      {},
      {request{insert(1)}}}},
    {"a pipeline of reads", "", pipelined({"SELECT 1", "SELECT 2", "SELECT 3"})},
    {"a pipeline of writes", "", pipelined({insert(1), "SELECT 1", insert(2), "SELECT 2"})},
    {"a pipeline of writes to a single server", "load_balance_mode = off\n",
     pipelined({insert(1), insert(2), "SELECT 1", insert(3)})},
    {"a pipelined transaction", "",
     pipelined({"BEGIN", insert(1), "SELECT 1", "COMMIT", insert(2)})},
    {"a pipeline with a setting", "",
     pipelined({"SELECT 1", "SET work_mem = '1MB'", "SELECT 2", insert(1)})},
    {"several statements in a request", "", in_one_request({"SELECT 1", insert(1), "SELECT 2"})},
    {"a transaction in a request", balancing,
     in_one_request({"BEGIN", "SELECT 1", insert(1), "COMMIT"})},
    {"cached reads", caching_on_primary,
     one_by_one(
         {"SELECT 1", "SELECT 1", "SELECT 1", insert(1), "SELECT 1", "SELECT 1", "SELECT 1"})},
    {"cached reads from a standby", caching,
     one_by_one({"SELECT 1", "SELECT 1", "SELECT 1", insert(1), "SELECT 1"})},
    {"a cached read around a transaction", caching_on_primary,
     one_by_one({"SELECT 1", "SELECT 1", "BEGIN", insert(1), "SELECT 1", "COMMIT", "SELECT 1"})},
    {"resolved writes", resolving, one_by_one({insert(1), "SELECT 1", insert(2), "SELECT 2"})},
    {"a pipeline of resolved transactions", resolving,
     pipelined({"BEGIN", insert(1), "COMMIT", insert(2), insert(3)})},
    {"a resolved transaction", resolving, one_by_one({"BEGIN", insert(1), "COMMIT", "SELECT 1"})},
};

const script& script_named(std::string_view name)
{
    return *std::ranges::find(scripts, name, &script::name);
}

/// Returns the errors that a fault may cause.
std::set<std::string> errors_of(fault what, const script& played)
{
    switch (what) {
    case fault::none:
    case fault::lost_client:
    case fault::slow_servers:
    case fault::standby_crash: return {};
    case fault::cancel:
        // A deferred BEGIN that is canceled counts as the loss of its connection.
        if (played.parameters == balancing) return {"57014", "25P02", "40001"};
        return {"57014", "25P02", "3B001"};
    case fault::primary_crash:
    case fault::late_primary_crash:
    case fault::lost_connections: break;
    }
    std::set<std::string> errors{"40001", "25P02", "3B001", "08006", "57P01"};
    if (played.parameters != resolving) errors.insert("08007");
    return errors;
}

/// Checks the last session, and then that the next one finds nothing of it.
void check_session(script_fixture& fixture, const std::set<std::string>& allowed_errors)
{
    INFO(fixture.transcript());
    REQUIRE(fixture.violations() == std::vector<std::string>{});
    REQUIRE(std::ranges::includes(allowed_errors, fixture.sqlstates()));
    fixture.delete_rows();
    fixture.play({"", "", {{request{insert(50), "SELECT 50"}}, {request{"SELECT 51"}}}},
                 framing::simple);
    INFO(fixture.transcript());
    REQUIRE(fixture.violations() == std::vector<std::string>{});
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
    const auto form =
        GENERATE(framing::simple, framing::unnamed, framing::prepared, framing::without_sync);
    if (form == framing::without_sync && played.rounds.front().front().size() == 1) return;
    const auto what =
        GENERATE(fault::none, fault::primary_crash, fault::late_primary_crash, fault::standby_crash,
                 fault::lost_connections, fault::lost_client, fault::cancel, fault::slow_servers);
    constexpr int stride = 50 / test::rounds(50);
    for (int step = static_cast<int>(played.name.size()) % stride;; step += stride) {
        CAPTURE(played.name, mode, form, what, step);
        script_fixture fixture{played.parameters + "pool_mode = " + mode};
        const bool was_injected = fixture.play(played, form, what, step);
        check_session(fixture, errors_of(what, played));
        if (!was_injected) break;
    }
}

TEST_CASE("The scripts take the paths that they are named for")
{
    const auto form = GENERATE(framing::simple, framing::unnamed);
    const auto played = [form](std::string_view name, fault what = fault::none, int at = 0) {
        const auto& chosen = script_named(name);
        auto fixture =
            std::make_unique<script_fixture>(chosen.parameters + "pool_mode = transaction");
        fixture->play(chosen, form, what, at);
        return fixture;
    };
    CHECK(has_run(played("reads and writes")->standby(), "SELECT 3"));
    const auto deferred = played("a deferred BEGIN before reads");
    CHECK(has_run(deferred->standby(), "SELECT 2"));
    CHECK_FALSE(has_run(deferred->primary(), "COMMIT"));
    CHECK(has_run(played("a resolved transaction")->primary(), commit_mark::sql));
    CHECK(std::ranges::count(played("cached reads")->primary().statements(), "SELECT 1") < 6);
}

}  // namespace pgtorii::core::model
