#include "core/links/link_pool.hpp"

#include <catch2/catch.hpp>

#include <array>
#include <list>
#include <random>
#include <string>

namespace {

using namespace pgtorii::core;

/// Two clusters of defined names that share a budget, and the pool slots that their clients want.
class defined_names {
public:
    explicit defined_names(defined_pool_limits limits)
        : budget_(std::make_shared<shared_budget>(
              slot_limits{.count_max = 1'000'000,
                          .of_definitions = [limits](const auto&, const auto&) { return limits; }}))
    {
    }
    ~defined_names()
    {
        while (!clients_.empty()) leave(0);
    }
    defined_names(const defined_names&) = delete;
    defined_names& operator=(const defined_names&) = delete;

    link_pool& links(std::size_t name) { return links_.at(name); }
    std::size_t client_count() const { return clients_.size(); }
    const std::array<int, 2>& recall_counts() const { return recall_counts_; }

    /// Clients with different `parameters` are in different pools of one name and user.
    waiting_session& arrive(std::size_t name, const std::string& user, int parameters = 0)
    {
        auto& client = clients_.emplace_back();
        client.of = links(name).find(user + std::to_string(parameters), user, std::to_string(name));
        client.slot = {&client.of->family->accounts->primary(), 0};
        client.since = pgtorii::clock::time_point{std::chrono::seconds{++arrival_count_}};
        client.wake = [](bool) {};
        (void)links(name).take_slot_or_queue(client);
        return client;
    }

    void leave(std::size_t position)
    {
        const auto client = std::next(clients_.begin(), static_cast<std::ptrdiff_t>(position));
        auto& holder = *client->slot.account->holder();
        if (!holder.leave_queue(*client)) holder.return_slot(client->slot);
        clients_.erase(client);
    }

    /// Counts the clients that have a pool slot. An empty name or user stands for all.
    std::size_t running(const std::string& name, const std::string& user) const
    {
        return static_cast<std::size_t>(std::ranges::count_if(clients_, [&](const auto& each) {
            return !each.is_queued && (name.empty() || each.of->name == name) &&
                   (user.empty() || each.of->user == user);
        }));
    }

private:
    link_pool::recall_function count_recalls(std::size_t name)
    {
        return [this, name](slot_recall, const auto&) {
            ++recall_counts_.at(name);
            return std::size_t{0};
        };
    }

    std::shared_ptr<shared_budget> budget_;
    std::array<int, 2> recall_counts_{};
    std::array<link_pool, 2> links_{link_pool{budget_, count_recalls(0)},
                                    link_pool{budget_, count_recalls(1)}};
    std::list<waiting_session> clients_;
    int arrival_count_ = 0;
};

}  // namespace

TEST_CASE("A full pool recalls slots from its own name, and a user's limit from all")
{
    defined_names names{{.pool = 2, .user = 3}};
    names.arrive(1, "ann");
    for (int i = 0; i < 3; ++i) names.arrive(0, "bob", i);
    CHECK(names.running("0", "bob") == 2);
    CHECK(names.recall_counts() == std::array{1, 0});
    names.arrive(1, "bob");
    CHECK(names.arrive(1, "bob").is_queued);
    CHECK(names.recall_counts() == std::array{2, 1});
    CHECK(names.links(0).loads({}, false).size() == 1);
    CHECK(names.links(1).loads({}, false).at(0).limit->what == reached_slot_limit::kind::user);
}

TEST_CASE("Each waiter opens one slot of the reserve, which closes when it is unused")
{
    defined_names names{{.pool = 1, .reserve = 2}};
    names.arrive(0, "ann");
    std::vector<waiting_session*> waiters;
    for (int i = 0; i < 3; ++i) waiters.push_back(&names.arrive(0, "ann", i));
    for (std::size_t i = 0; i < 3; ++i) {
        names.links(0).open_reserve(*waiters[i]);
        CHECK(names.running("0", "ann") == std::min<std::size_t>(2 + i, 3));
    }
    const auto now = pgtorii::clock::now();
    names.links(0).expire(now, {});
    names.leave(0);
    CHECK(names.running("0", "ann") == 3);
    names.leave(0);
    names.leave(0);
    names.links(0).expire(now + std::chrono::seconds{1}, {});
    CHECK(names.arrive(0, "ann").is_queued);
}

TEST_CASE("Random clients of defined names never exceed a limit, and none is left waiting")
{
    const auto seed = GENERATE(range(0U, 200U));
    CAPTURE(seed);
    std::mt19937 random{seed};
    const defined_pool_limits limits{
        .pool = 1 + random() % 4, .user = 1 + random() % 5, .database = 1 + random() % 6};
    defined_names names{limits};
    const std::array<std::string, 3> users{"ann", "bob", "cy"};
    bool is_within_limits = true;
    for (int step = 0; step < 100; ++step) {
        if (names.client_count() > 0 && random() % 5 < 2)
            names.leave(random() % names.client_count());
        else
            names.arrive(random() % 2, users.at(random() % 3), static_cast<int>(random() % 3));
        for (const auto* const name : {"0", "1"}) {
            for (const auto& user : users) {
                is_within_limits &= names.running(name, user) <= limits.pool &&
                                    names.running({}, user) <= limits.user &&
                                    names.running(name, {}) <= limits.database;
            }
        }
    }
    CHECK(is_within_limits);
    for (; names.client_count() > 0; names.leave(0)) REQUIRE(names.running({}, {}) > 0);
}
