#include "core/session/request/held_replies.hpp"

#include <catch2/catch.hpp>

#include <array>
#include <random>
#include <span>
#include <string>
#include <utility>

namespace pgtorii::core::held_replies_test {
namespace {

std::string flushed(held_replies& held)
{
    std::string sent;
    held.flush([&sent](std::span<const std::byte> replies) {
        sent.append(reinterpret_cast<const char*>(replies.data()), replies.size());
    });
    return sent;
}

}  // namespace

TEST_CASE("Replies leave once and in order, and only when no reason holds them")
{
    constexpr std::array reasons{held_replies::retry, held_replies::commit_mark,
                                 held_replies::barrier};
    std::mt19937 random{87};
    held_replies held;
    std::array<bool, reasons.size()> applies{};
    std::string unsent;
    for (int step = 0; step < 5000; ++step) {
        const auto index = random() % reasons.size();
        applies.at(index) = random() % 3 == 0;
        if (applies.at(index))
            held.hold_for(reasons.at(index));
        else
            held.end_hold(reasons.at(index));
        const auto reply = std::to_string(step) + ",";
        held.add(reply);
        unsent += reply;
        const bool is_free = applies == decltype(applies){};
        REQUIRE(flushed(held) == (is_free ? std::exchange(unsent, {}) : ""));
    }
}

TEST_CASE("A reason to hold ReadyForQuery does not hold the replies before it")
{
    held_replies held;
    held.hold_for(
        GENERATE(held_replies::abort, held_replies::catalog_check, held_replies::signals));
    held.add("error");
    CHECK(flushed(held) == "error");
}

TEST_CASE("The notices of a commit overtake its completion, and an error replaces it")
{
    held_replies held;
    held.add("row,");
    held.add_completion("done,");
    held.add("notice,");
    CHECK(flushed(held) == "row,notice,");
    const bool has_failed = GENERATE(false, true);
    if (has_failed)
        held.drop_completion();
    else
        held.keep_completion();
    held.add("ready");
    CHECK(flushed(held) == (has_failed ? "ready" : "done,ready"));
}

}  // namespace pgtorii::core::held_replies_test
