#include "core/cluster/full_pool_log.hpp"

#include <catch2/catch.hpp>

#include <vector>

using namespace pgtorii;
using namespace pgtorii::core;
using namespace std::chrono_literals;
using Catch::Contains;

namespace {

pool_load full_pool(std::uintptr_t id, std::string user, reached_slot_limit::kind limit,
                    clock::duration wait = 2s)
{
    return {id, std::move(user), "shop", 0, 3, wait, reached_slot_limit{limit, 8}};
}

}  // namespace

TEST_CASE("Each limit is logged once a minute, after a wait of a second")
{
    using enum reached_slot_limit::kind;
    full_pool_log log;
    const auto start = clock::time_point{} + 1h;
    const std::vector pools{full_pool(1, "ann", database), full_pool(2, "bob", database, 5s),
                            full_pool(3, "eve", user), full_pool(4, "joe", user, 900ms)};
    const auto first = log.take_due(pools, start);
    REQUIRE(first);
    CHECK((first->user == "bob" && first->waiting_count == 6));
    CHECK(log.take_due(pools, start + 1s).value().user == "eve");
    CHECK_FALSE(log.take_due(pools, start + 59s));
    CHECK(log.take_due(pools, start + 60s).value().user == "bob");
}

TEST_CASE("A failed checkout is logged without a long wait, and at the same rate")
{
    full_pool_log log;
    const auto start = clock::time_point{} + 1h;
    auto failed = full_pool(1, "ann", reached_slot_limit::kind::pool, 0s);
    failed.waiting_count = 0;
    failed.failed_count = 2;
    std::vector pools{failed};
    const auto message_at = [&](clock::duration time) {
        return full_pool_log::describe(log.take_due(pools, start + time).value(), {}).message;
    };
    CHECK(message_at(0s) == "connection pool is full: 2 clients got no connection");
    CHECK_FALSE(log.take_due(pools, start + 59s));
    pools.push_back(full_pool(1, "ann", reached_slot_limit::kind::pool, 900ms));
    CHECK(
        message_at(60s) ==
        "connection pool is full: 3 clients waiting for up to 0.9 s; 2 clients got no connection");
}

TEST_CASE("The entry names the holders of the limit, idle transactions first")
{
    std::vector<session_facts> sessions(9);
    for (std::uint32_t i = 0; i < sessions.size(); ++i) {
        auto& each = sessions[i];
        each.pid = 100 + i;
        each.user = i == 8 ? "bob" : "ann";
        each.activity = i == 0 ? session_activity::idle_in_transaction : session_activity::serving;
        each.has_pool_slot = i != 7;
        each.hold_time = i * 1s;
    }
    const auto entry =
        full_pool_log::describe(full_pool(1, "ann", reached_slot_limit::kind::user), sessions);
    CHECK(entry.message == "connection pool is full: 3 clients waiting for up to 2.0 s");
    CHECK_THAT(entry.detail, Contains("user_connection_limit_list for user \"ann\"") &&
                                 Contains("6 active, 1 idle in transaction; session 100 "));
    CHECK_THAT(entry.detail, Contains("session 106 ") && Contains("session 103 "));
    for (const auto* const other : {"session 102 ", "session 107 ", "session 108 "})
        CHECK_THAT(entry.detail, !Contains(other));
}
