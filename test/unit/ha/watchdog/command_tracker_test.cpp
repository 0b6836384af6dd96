#include "ha/watchdog/command_tracker.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii::ha;

namespace {

using order = command_tracker::order;

/// Watchdog node 1 or 2, which receives and executes all unanswered commands of node 0.
struct remote_node {
    int id;
    command_tracker orders{0};
    int done_count = 0;
    bool can_reply = true;  // false: its answers get lost

    void receive(command_tracker& from)
    {
        for (const auto& [to, what] : from.unanswered()) {
            if (to != id) continue;
            auto answer = orders.known_answer(0, what);
            if (!answer) {
                ++done_count;
                answer =
                    orders.record_outcome(0, what, id == 2 ? "logging_collector is disabled" : "");
            }
            if (can_reply) from.on_answer(id, *answer);
        }
    }
};

}  // namespace

TEST_CASE("A cluster-wide command is resent until it is answered, and executed once")
{
    command_tracker sender{41};
    remote_node one{.id = 1}, two{.id = 2};
    const auto number = sender.issue(cluster_command::rotate_log, {1, 2});
    one.can_reply = false;
    for (int i = 0; i < 3; ++i) {
        one.receive(sender);
        two.receive(sender);
    }
    CHECK(sender.is_unanswered(number, 1));
    CHECK_FALSE(sender.is_unanswered(number, 2));
    one.can_reply = true;
    one.receive(sender);
    CHECK(sender.unanswered().empty());
    CHECK(one.done_count == 1);
    CHECK(two.done_count == 1);
    CHECK(sender.refusals(number) ==
          std::map<int, std::string>{{2, "logging_collector is disabled"}});
}

TEST_CASE("Two identical cluster-wide commands are both executed")
{
    command_tracker sender{41};
    remote_node one{.id = 1};
    const auto first = sender.issue(cluster_command::reload, {1});
    one.receive(sender);
    sender.forget(first);
    sender.on_answer(1, {.number = first, .refusal = "late"});
    CHECK(sender.refusals(first).empty());
    const auto second = sender.issue(cluster_command::reload, {1});
    CHECK(second != first);
    one.receive(sender);
    CHECK(one.done_count == 2);
    CHECK_FALSE(sender.is_unanswered(second, 1));
    CHECK_FALSE(sender.is_unanswered(second, 7));
}
