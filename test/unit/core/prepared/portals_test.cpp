#include "core/prepared/portals.hpp"

#include <catch2/catch.hpp>

#include <cstdint>
#include <memory>
#include <string>

using pgtorii::core::portal;
using pgtorii::core::portals;
using pgtorii::core::prepared_ptr;
using pgtorii::core::prepared_statement;

namespace {

prepared_ptr statement(std::uint64_t id)
{
    auto made = std::make_shared<prepared_statement>();
    made->id = id;
    return made;
}

std::uint64_t id_of(const portals& all, std::string_view name)
{
    const auto* const found = all.find(name);
    return found ? found->statement->id : 0;
}

}  // namespace

TEST_CASE("A portal belongs to the server that its segment goes to")
{
    portals all;
    all.open("", statement(1));
    all.open("c", statement(2));
    CHECK(all.find("c")->node == portal::unplaced);
    CHECK_FALSE(all.has_on_other_nodes(0));
    all.place(1);
    CHECK(all.find("")->node == 1);
    CHECK(all.find("c")->node == 1);
    CHECK(all.has_on_other_nodes(0));
    CHECK_FALSE(all.has_on_other_nodes(1));

    SECTION("one that was closed in the same segment stays closed")
    {
        all.open("d", statement(3));
        all.close("d");
        all.place(0);
        CHECK(all.find("d") == nullptr);
    }
    SECTION("a portal is dropped with its server connection")
    {
        all.forget(0);
        CHECK_FALSE(all.is_empty());
        all.forget(1);
        CHECK(all.is_empty());
    }
    SECTION("the end of a transaction on another node closes the portal, but not a newer one")
    {
        all.open("new", statement(4));
        all.forget_elsewhere(0);
        CHECK(all.find("c") == nullptr);
        CHECK(id_of(all, "new") == 4);
    }
}

TEST_CASE("An error undoes the portal changes of the messages that the server skipped")
{
    portals all;
    all.keep('B', "c");
    all.open("c", statement(1));
    all.place(0);
    all.note_sent('B', 0, 1);
    all.note_answered('B', 1);

    all.keep('C', "c");
    all.close("c");
    all.keep('B', "c");
    all.open("c", statement(2));
    all.keep('B', "");
    all.open("", statement(3));
    all.place(0);
    all.note_sent('C', 0, 1);
    all.note_sent('B', 0, 2);
    all.note_sent('B', 0, 3);

    SECTION("none was served")
    {
        all.undo_unanswered();
        CHECK(id_of(all, "c") == 1);
        CHECK(all.find("c")->node == 0);
        CHECK(all.find("") == nullptr);
    }
    SECTION("the first was served")
    {
        all.note_answered('C', 1);
        all.undo_unanswered();
        CHECK(all.find("c") == nullptr);
        CHECK(all.find("") == nullptr);
    }
    SECTION("all were served, and a later request fails")
    {
        all.note_answered('C', 1);
        all.note_answered('B', 2);
        all.note_answered('B', 3);
        all.undo_unanswered();
        CHECK(id_of(all, "c") == 2);
        CHECK(id_of(all, "") == 3);
    }
}

TEST_CASE("Rewinding a part of a request undoes its portal changes")
{
    portals all;
    all.keep('B', "c");
    all.open("c", statement(1));
    all.place(0);
    all.note_sent('B', 0, 1);
    all.keep('C', "c");
    all.close("c");
    all.keep('B', "d");
    all.open("d", statement(2));
    all.rewind();
    CHECK(id_of(all, "c") == 1);
    CHECK(all.find("d") == nullptr);
    all.undo_unanswered();
    CHECK(all.find("c") == nullptr);
}

/// If each reply caused a linear search of the messages in flight, this test would take hours.
TEST_CASE("The cost of tracking a portal does not grow with the messages in flight")
{
    portals all;
    const auto one = statement(1);
    constexpr std::uint32_t in_flight = 50'000;
    for (std::uint32_t number = 1; number <= 1'000'000; ++number) {
        all.keep('B', "");
        all.open("", one);
        all.place(0);
        all.note_sent('B', 0, number);
        if (number > in_flight) all.note_answered('B', number - in_flight);
    }
    all.undo_unanswered();
    CHECK(all.find("") != nullptr);
}
