#include "core/links/login_queue.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <optional>
#include <random>

using pgtorii::core::login_queue;

TEST_CASE("Waiting logins always have one leader, and get no rejection that is older than they are")
{
    using enum login_queue::state;
    struct login {
        int arrived = 0;
        int began = 0;  // when its wait ended
        bool is_asleep = false;
        std::optional<login_queue::entry> entry;
    };
    const auto seed = GENERATE(range(0U, 20U));
    CAPTURE(seed);
    std::minstd_rand random{seed};
    const auto queue = std::make_shared<login_queue>();
    int now = 0;
    std::list<login> logins;
    for (; now < 500; ++now) {
        const auto action = logins.empty() ? 0 : random() % 10;
        if (action < 6) {
            auto& made = logins.emplace_back();
            made.arrived = made.began = now;
            made.entry.emplace(queue, [&made, &now] {
                made.began = now;
                made.is_asleep = !made.is_asleep;
            });
            made.is_asleep = made.entry->current() == waiting;
        } else if (action < 8) {
            logins.erase(std::next(logins.begin(), static_cast<long>(random() % logins.size())));
        } else if (action == 8) {
            logins.front().entry->reject({});
            for (const auto& each : logins) {
                const bool applies =
                    &each != &logins.front() && each.arrived < logins.front().began;
                REQUIRE((each.entry->rejection() != nullptr) == applies);
            }
        } else {
            logins.front().entry->finish();
            for (const auto& each : logins) REQUIRE(each.entry->current() == released);
        }
        for (const auto& each : logins)
            REQUIRE(each.is_asleep == (each.entry->current() == waiting));
        logins.remove_if([](const login& each) { return each.entry->current() == released; });
        for (const auto& each : logins)
            REQUIRE(each.entry->current() == (&each == &logins.front() ? leading : waiting));
    }
}

TEST_CASE("Logins do not wait for an answer that cannot be shared")
{
    const auto queue = std::make_shared<login_queue>();
    const login_queue::entry leader{queue, [] {}};
    const login_queue::entry waiter{queue, [] {}};
    queue->set_shared(false);
    login_queue::entry later{queue, [] {}};
    CHECK(later.current() == login_queue::state::released);
    later.finish();
    later.reject({});
    CHECK(waiter.current() == login_queue::state::waiting);
}
