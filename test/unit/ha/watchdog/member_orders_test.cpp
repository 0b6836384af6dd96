#include "ha/watchdog/member_orders.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii::ha;

namespace {

using order = member_orders::order;

/// Members 1 and 2 hear what member 0 says, each time all of it, and do it.
struct listener {
    int id;
    member_orders orders{0};
    int done_count = 0;
    bool has_voice = true;  // false: its answers get lost

    void hear(member_orders& from)
    {
        for (const auto& [to, what] : from.unanswered()) {
            if (to != id) continue;
            auto answer = orders.known_answer(0, what);
            if (!answer) {
                ++done_count;
                answer = orders.obeyed(0, what, id == 2 ? "logging_collector is disabled" : "");
            }
            if (has_voice) from.on_answer(id, *answer);
        }
    }
};

}  // namespace

TEST_CASE("An order is repeated until it is answered, and obeyed once")
{
    member_orders asked{41};
    listener one{.id = 1}, two{.id = 2};
    const auto number = asked.give(member_order::rotate_log, {1, 2});
    one.has_voice = false;
    for (int i = 0; i < 3; ++i) {
        one.hear(asked);
        two.hear(asked);
    }
    CHECK(asked.is_unanswered(number, 1));
    CHECK_FALSE(asked.is_unanswered(number, 2));
    one.has_voice = true;
    one.hear(asked);
    CHECK(asked.unanswered().empty());
    CHECK(one.done_count == 1);
    CHECK(two.done_count == 1);
    CHECK(asked.refusals(number) ==
          std::map<int, std::string>{{2, "logging_collector is disabled"}});
}

TEST_CASE("Two orders are two, also when they want the same")
{
    member_orders asked{41};
    listener one{.id = 1};
    const auto first = asked.give(member_order::reload, {1});
    one.hear(asked);
    asked.forget(first);
    asked.on_answer(1, {.number = first, .refusal = "late"});
    CHECK(asked.refusals(first).empty());
    const auto second = asked.give(member_order::reload, {1});
    CHECK(second != first);
    one.hear(asked);
    CHECK(one.done_count == 2);
    CHECK_FALSE(asked.is_unanswered(second, 1));
    CHECK_FALSE(asked.is_unanswered(second, 7));
}
