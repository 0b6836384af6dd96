#include "core/session/request/pending_replies.hpp"

#include "test/unit/rounds.hpp"

#include <catch2/catch.hpp>

#include <cstdint>
#include <deque>
#include <random>
#include <string>
#include <vector>

using pgtorii::core::pending_messages;

TEST_CASE("The record of a sent message is found by its number until the message is answered")
{
    pending_messages<std::string> notes;
    const auto first = notes.add("first");
    const auto second = notes.add("second");
    REQUIRE(first != 0);
    REQUIRE(first != second);
    CHECK(*notes.find(first) == "first");
    CHECK(*notes.find(second) == "second");

    notes.answered(first);
    CHECK(notes.find(first) == nullptr);
    CHECK(*notes.find(second) == "second");

    notes.answered(second);
    CHECK(notes.size() == 0);
    const auto third = notes.add("third");
    CHECK(notes.find(second) == nullptr);
    CHECK(*notes.find(third) == "third");
}

TEST_CASE("Unused numbers and the tags of internal messages match no sent message")
{
    pending_messages<std::string> notes;
    notes.add("only");
    for (const std::uint32_t number :
         {0U, 2U, 0x7fff'ffffU, 0x8000'0000U, 0xffff'fffeU, 0xffff'ffffU}) {
        CHECK(notes.find(number) == nullptr);
        notes.answered(number);
    }
    CHECK(notes.size() == 1);
}

TEST_CASE("The records of sent messages agree with a plain queue")
{
    std::mt19937 random{7};  // NOLINT: a fixed seed makes failures reproducible
    for (int round = 0; round < pgtorii::test::rounds(200); ++round) {
        pending_messages<int> notes;
        std::deque<std::pair<std::uint32_t, int>> wanted;
        int next = 0;
        for (int step = 0; step < 5000; ++step) {
            if (random() % 100 < 51) {
                ++next;
                wanted.emplace_back(notes.add(next), next);
            } else if (!wanted.empty()) {
                notes.answered(wanted.front().first);
                wanted.pop_front();
            }
            if (!wanted.empty()) {
                REQUIRE(*notes.find(wanted.front().first) == wanted.front().second);
                REQUIRE(*notes.find(wanted.back().first) == wanted.back().second);
            }
        }
        std::vector<int> left;
        notes.for_each([&left](int each) { left.push_back(each); });
        REQUIRE(left.size() == wanted.size());
        for (std::size_t at = 0; at < left.size(); ++at) REQUIRE(left[at] == wanted[at].second);
    }
}

TEST_CASE("An endless pipeline needs memory only for the messages in flight")
{
    pending_messages<int> notes;
    constexpr std::uint32_t in_flight = 5000;
    for (std::uint32_t count = 1; count <= 3'000'000; ++count) {
        const auto number = notes.add(1);
        if (number > in_flight) notes.answered(number - in_flight);
    }
    CHECK(notes.size() == in_flight);
    CHECK(notes.capacity() < 8 * in_flight);
}
