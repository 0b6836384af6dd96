#include "core/links/pool_budget.hpp"

#include <catch2/catch.hpp>

#include <deque>
#include <random>
#include <utility>

namespace {

using namespace pgtorii::core;
using namespace std::chrono_literals;
using pgtorii::clock;

/// A pool_budget with fake clients that record whether they got a pool slot.
struct budget_fixture {
    struct client : slot_request {
        enum : std::uint8_t { idle, waiting, holding, rejected } state = idle;
    };

    explicit budget_fixture(slot_limits limits) : budget(std::move(limits)) {}

    budget_account& add_pool(const char* user, const char* database)
    {
        return pools.emplace_back(budget.add_pool(user, database))->primary();
    }
    void apply_pending_effects()
    {
        last = std::exchange(budget.pending(), {});
        for (auto* const each : last.granted) static_cast<client*>(each)->state = client::holding;
        for (auto* const each : last.rejected) static_cast<client*>(each)->state = client::rejected;
    }
    void request_slot(client& requester)
    {
        requester.since = now += 1ms;
        switch (budget.take_or_queue(requester)) {
        case pool_budget::outcome::taken: requester.state = client::holding; break;
        case pool_budget::outcome::queued: requester.state = client::waiting; break;
        case pool_budget::outcome::refused: requester.state = client::rejected; break;
        }
        apply_pending_effects();
    }
    client& request_slot(budget_account& of, int worker = 0)
    {
        auto& requester = clients.emplace_back();
        requester.slot = {&of, worker};
        request_slot(requester);
        return requester;
    }
    void finish(client& requester, bool has_connection = false)
    {
        const auto before = std::exchange(requester.state, client::idle);
        if (before == client::waiting) budget.leave(requester);
        if (before == client::holding) {
            if (requester.is_unauthenticated) budget.end_authentication();
            if (auto* const next = has_connection ? budget.successor(requester.slot, now) : nullptr)
                budget.pass(requester.slot, *next);
            else
                budget.release(requester.slot);
        }
        apply_pending_effects();
    }
    ~budget_fixture()
    {
        for (auto& each : clients) finish(each);
    }

    std::deque<client> clients;
    pool_budget budget;
    std::vector<std::shared_ptr<pool_accounts>> pools;
    pool_budget::effects last;
    clock::time_point now{};
};
using budget_client = budget_fixture::client;

/// Simulates random clients of two users, two databases and two servers, and recounts their slots
/// after each step.
class budget_simulation : budget_fixture {
public:
    explicit budget_simulation(unsigned seed) : budget_fixture({}), random_(seed)
    {
        for (std::size_t i = 0; i < pool_count; ++i) add_pool(user_of(i), database_of(i));
        clients.resize(4 * pool_count);
        reload();
    }

    void play_at_random()
    {
        for (int step = 0; step < 400; ++step) {
            const auto i = draw(clients.size());
            const auto state = clients[i].state;
            if (draw(60) == 0)
                reload();
            else if (state == client::holding || (state == client::waiting && draw(4) == 0))
                finish(clients[i], draw(2) == 0);
            else if (state != client::waiting)
                arrive(i, draw(8) == 0);
            check();
        }
    }

    /// Random clients release their pool slots and ask again at once. Every client that is waiting
    /// now must still get a slot.
    void play_until_all_are_served()
    {
        const auto began = now;
        const auto is_left = [began](const client& each) {
            return each.state == client::waiting && each.since <= began;
        };
        for (int step = 0; std::ranges::any_of(clients, is_left); ++step) {
            require(step < 20'000, "a client starves");
            const auto i = draw(clients.size());
            if (clients[i].state != client::holding) continue;
            finish(clients[i], true);
            check();
            arrive(i, false);
        }
        for (auto& each : clients) finish(each);
        REQUIRE(budget.slot_count() + budget.queues().size() == 0);
        for (const auto& each : pools) {
            require(!each->primary().is_contended() && !each->primary().has_backlog() &&
                        !pool_budget::exhausted_limit(each->primary()),
                    "a count is left over");
        }
    }

private:
    static constexpr std::size_t pool_count = 5;
    static const char* user_of(std::size_t i) { return i % pool_count % 2 ? "u" : "v"; }
    static const char* database_of(std::size_t i) { return i % pool_count < 2 ? "d" : "e"; }
    static void require(bool holds, const char* otherwise)
    {
        if (!holds) FAIL(otherwise);
    }
    std::size_t draw(std::size_t count) { return random_() % count; }

    void reload()
    {
        const auto size = 1 + draw(3);
        slot_limits limits{.count_max = size * (1 + draw(3)),
                           .count_max_per_pool = size,
                           .queue_count_max = draw(2) * 6};
        if (draw(2) == 0) limits.user_limits["u"] = 1 + draw(2);
        if (draw(2) == 0) limits.database_limits["d"] = 1 + draw(2);
        if (draw(2) == 0) limits.node_limits[1] = 1 + draw(2);
        budget.set_limits(limits);
        apply_pending_effects();
    }

    void arrive(std::size_t i, bool is_unauthenticated)
    {
        const int server = is_unauthenticated || draw(3) > 0 ? primary_budget : 1;
        auto& requester = clients[i];
        requester.slot = {&budget.account(*pools[i % pool_count], server),
                          static_cast<int>(draw(3))};
        requester.is_unauthenticated = is_unauthenticated;
        request_slot(requester);
        if (requester.state == client::holding) last.granted.push_back(&requester);
    }

    /// Returns the room in the client's tightest limit. `counts_claims`: as if the first waiter of
    /// each other queue of the limited user and database had claimed its user's share.
    long room_of(std::size_t i, bool counts_claims) const
    {
        const auto& limits = budget.limits();
        const int server = clients[i].slot.account->server();
        const auto listed = [](const auto& list, const auto& key) {
            return list.contains(key) ? static_cast<long>(list.at(key)) : 1000;
        };
        auto pool = static_cast<long>(limits.count_max_per_pool);
        auto all =
            std::min(static_cast<long>(limits.count_max), listed(limits.node_limits, server));
        auto logins = clients[i].is_unauthenticated ? std::max(1L, all / 4) : 1000;
        auto user = listed(limits.user_limits, user_of(i));
        auto database = listed(limits.database_limits, database_of(i));
        for (std::size_t k = 0; k < clients.size(); ++k) {
            if (clients[k].state != client::holding || clients[k].slot.account->server() != server)
                continue;
            --all;
            pool -= k % pool_count == i % pool_count;
            user -= *user_of(k) == *user_of(i);
            database -= *database_of(k) == *database_of(i);
            logins -= clients[k].is_unauthenticated;
        }
        for (const auto* const queue : budget.queues()) {
            const auto& first = queue->requests.front();
            user -= counts_claims && queue->has_user_claim && &first != &clients[i] &&
                    first.slot.account->server() == server;
        }
        return std::min({pool, all, logins, user, database});
    }

    void check()
    {
        for (std::size_t i = 0; i < clients.size(); ++i) {
            const auto& requester = clients[i];
            if (std::ranges::count(last.granted, &requester) > 0)
                require(room_of(i, false) >= 0, "a limit is exceeded");
            if (requester.state != client::waiting) continue;
            require(room_of(i, true) <= 0, "a client waits for a free slot");
            if (requester.is_unauthenticated) continue;
            require(requester.slot.account->is_contended(), "workers would keep the slot idle");
            for (const auto* const served : last.granted) {
                if (served->slot.account != requester.slot.account || served->is_unauthenticated)
                    continue;
                const auto grace = served->slot.worker == requester.slot.worker
                                       ? 0ms
                                       : pool_budget::local_preference;
                require(served->since <= requester.since + grace, "a client was overtaken");
            }
        }
        last = {};
    }

    std::mt19937 random_;
};

}  // namespace

TEST_CASE("Budget: random schedules keep the limits and the order, and serve every client")
{
    for (unsigned seed = 1; seed <= 300; ++seed) {
        INFO("seed " << seed);
        budget_simulation simulation{seed};
        simulation.play_at_random();
        simulation.play_until_all_are_served();
    }
}

TEST_CASE("Budget: only the holders of an exhausted limit notice its queue")
{
    budget_fixture fixture{{.count_max = 3, .count_max_per_pool = 2}};
    auto& calm = fixture.add_pool("a", "d");
    auto& busy = fixture.add_pool("b", "d");
    fixture.request_slot(calm, 0);
    fixture.request_slot(busy, 1);
    fixture.request_slot(busy, 2);
    REQUIRE(fixture.request_slot(busy, 3).state == budget_client::waiting);
    REQUIRE(fixture.last.recalls.size() == 1);
    CHECK(fixture.last.recalls.front().workers == 0b110);
    CHECK_FALSE(calm.is_contended());
    CHECK(pool_budget::count_ahead_of(fixture.request_slot(busy)) == 1);
    CHECK(fixture.last.recalls.empty());
    CHECK(fixture.request_slot(fixture.budget.account(*fixture.pools[1], 1)).state ==
          budget_client::holding);
    auto& third = fixture.request_slot(fixture.add_pool("c", "d"));
    CHECK(calm.is_contended());
    fixture.finish(third);
    CHECK_FALSE(calm.is_contended());
}

TEST_CASE("Budget: a client does not starve between the limits of its user and its database")
{
    budget_fixture fixture{{.count_max = 9,
                            .count_max_per_pool = 9,
                            .user_limits = {{"u", 1}},
                            .database_limits = {{"d", 1}}}};
    auto& of_user = fixture.request_slot(fixture.add_pool("u", "x"));
    auto& of_database = fixture.request_slot(fixture.add_pool("x", "d"));
    const auto& both = fixture.request_slot(fixture.add_pool("u", "d"));
    for (auto* const each : {&of_user, &of_database, &of_user, &of_database}) {
        REQUIRE(each->state == budget_client::holding);
        fixture.finish(*each);
        fixture.request_slot(*each);
    }
    CHECK(both.state == budget_client::holding);
}

TEST_CASE("Budget: a full queue rejects the newest client of the longest queue")
{
    budget_fixture fixture{{.count_max = 1, .count_max_per_pool = 1, .queue_count_max = 3}};
    auto& leaking = fixture.add_pool("a", "d");
    auto& other = fixture.add_pool("b", "d");
    for (int i = 0; i < 3; ++i) fixture.request_slot(leaking);
    const auto& newest = fixture.request_slot(leaking);
    CHECK(fixture.request_slot(leaking).state == budget_client::rejected);
    CHECK(newest.state == budget_client::waiting);
    CHECK(fixture.request_slot(other).state == budget_client::waiting);
    CHECK(newest.state == budget_client::rejected);
    CHECK(fixture.request_slot(other).state == budget_client::rejected);
    CHECK(fixture.budget.waiting_count(false) == 3);
}

TEST_CASE("Budget: a small pool keeps its connection while a larger pool's queue advances")
{
    budget_fixture fixture{{.count_max = 3, .count_max_per_pool = 3}};
    auto& large = fixture.add_pool("a", "d");
    auto& small = fixture.add_pool("b", "d");
    fixture.request_slot(small);
    auto& first = fixture.request_slot(large);
    fixture.request_slot(large);
    auto& second_of_small = fixture.request_slot(small);
    CHECK_FALSE(fixture.budget.is_within_share(large, fixture.now));
    fixture.finish(second_of_small);
    fixture.request_slot(large);
    fixture.request_slot(large);
    CHECK(fixture.budget.is_within_share(small, fixture.now));
    fixture.now += pool_budget::stall_max;
    CHECK_FALSE(fixture.budget.is_within_share(small, fixture.now));
    fixture.finish(first);
    CHECK(fixture.budget.is_within_share(small, fixture.now));
}

TEST_CASE("Budget: a slot from before a limit was lowered still gets a connection")
{
    budget_fixture fixture{{.count_max = 9, .count_max_per_pool = 9}};
    fixture.budget.set_primary(0);
    auto& account = fixture.add_pool("a", "d");
    for (int i = 0; i < 9; ++i) fixture.request_slot(account);
    fixture.budget.set_limits({.count_max = 1, .count_max_per_pool = 1});
    CHECK(account.is_contended());
    for (int i = 0; i < 9; ++i) CHECK(fixture.budget.add_connection(*fixture.pools[0], 0));
}
