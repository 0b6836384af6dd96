// Tests deferred BEGINs, transactions that lose their primary, and resolve_commits in the request
// loop, with a stopped clock.

#include "core/session/parts/transaction.hpp"

#include "core/base/time_limits.hpp"
#include "test/unit/core/session/loop_fixture.hpp"

#include <catch2/catch.hpp>

#include <array>
#include <set>

namespace pgtorii::core::stage_test {

namespace {

/// Returns the locations that a client's transaction can reach from `from` by one event.
std::set<placement> successors(placement from)
{
    std::set<placement> found;
    for (int event = 0; event <= static_cast<int>(placement_event::fail_replacement); ++event) {
        if (const auto next = placement_after(from, static_cast<placement_event>(event)))
            found.insert(*next);
    }
    return found;
}

}  // namespace

TEST_CASE("A transaction returns to a server only by a move, or as a failed replacement")
{
    using enum placement;
    CHECK(successors(none) == std::set{none, lost});
    CHECK(successors(on_primary) == std::set{none, deferred, displaced, moving, lost});
    CHECK(successors(deferred) == std::set{none, on_primary, displaced, moving, lost});
    CHECK(successors(displaced) == std::set{none, moving, lost});
    CHECK(successors(moving) == std::set{deferred, lost});
    CHECK(successors(lost) == std::set{none, lost, replacing});
    CHECK(successors(replacing) == std::set{on_primary, lost});
}

TEST_CASE_METHOD(loop_fixture, "A deferred BEGIN reaches the primary only when it is needed")
{
    defer_begin();
    SECTION("an empty transaction ends without a server")
    {
        play(client, query("COMMIT"));
        CHECK(client.received() == "C Z(I)");
        CHECK(primary.received().empty());
        CHECK(current_placement() == placement::none);
    }
    SECTION("a write carries it")
    {
        play(client, query(a_write));
        CHECK(primary.received() == "P B E Q(DELETE FROM t)");
        CHECK(current_placement() == placement::on_primary);
    }
    SECTION("a pause of the client sends it")
    {
        session.work().transaction_began -= fixed_limits.deferred_begin;
        advance_time(fixed_limits.deferred_begin);
        advance();
        CHECK(primary.received() == "Q(BEGIN)");
        play(primary, completion_reply("BEGIN", 'T'));
        CHECK(client.received().empty());
        CHECK(current_placement() == placement::on_primary);
    }
}

TEST_CASE_METHOD(loop_fixture,
                 "An idle transaction outlives its primary only if it has not written")
{
    const bool has_written = GENERATE(false, true);
    play(client, query("BEGIN"));
    play(primary, completion_reply("BEGIN", 'T'));
    if (has_written) {
        play(client, query(a_write));
        play(primary, completion_reply("DELETE 1", 'T'));
    }
    (void)client.received();
    disconnect(primary);
    advance();
    CHECK(current_placement() == (has_written ? placement::lost : placement::displaced));
    CHECK(client.received().empty());
    play(client, query(has_written ? "COMMIT" : "ROLLBACK"));
    CHECK(client.received() == (has_written ? "E(40001) Z(I)" : "C Z(I)"));
    CHECK(current_placement() == placement::none);
}

TEST_CASE("With resolve_commits, COMMIT is withheld until the transaction ID and LSN have arrived")
{
    loop_fixture fixture{"resolve_commits = on"};
    (void)fixture.run(fixture.session.checkout.take_primary_slot(false));
    (void)fixture.run(fixture.session.checkout.obtain(primary_node, false, false));
    fixture.session.checkout.main_connection()->run = std::make_unique<primary_run>();
    fixture.play(fixture.client, query("BEGIN"));
    fixture.play(fixture.primary, completion_reply("BEGIN", 'T'));
    fixture.session.work().commit.note_effects({});  // a statement that may write
    (void)fixture.primary.received();
    fixture.play(fixture.client, query("COMMIT"));
    REQUIRE(fixture.primary.received() == "C P B E C H");

    const std::array<std::string, 2> mark{"700", "0/10"};
    fixture.play(fixture.primary, messages{}
                                      .close_complete()
                                      .parse_complete()
                                      .bind_complete()
                                      .data_row(mark)
                                      .command_complete("SELECT 1")
                                      .close_complete());
    CHECK(fixture.primary.received() == "P B D E C S");
}

}  // namespace pgtorii::core::stage_test
