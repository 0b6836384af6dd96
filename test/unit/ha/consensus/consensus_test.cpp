// Tests the watchdog's consensus in specific scenarios. The simulator checks all invariants after
// each event.

#include "test/unit/ha/consensus/watchdog_simulator.hpp"

#include "test/unit/rounds.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <string>

using namespace pgtorii::ha;
using namespace pgtorii::ha::simulation;
using namespace std::chrono_literals;

namespace {

constexpr instant election = 5 * second;

/// Watchdog nodes that have started together and elected a leader.
class cluster : public watchdog_simulator {
public:
    explicit cluster(std::vector<consensus_config> configs, std::uint64_t seed = 1)
        : watchdog_simulator(std::move(configs), seed)
    {
        for (int id = 0; id < count(); ++id) start(id);
        run_for(3 * election);
    }
    explicit cluster(int count) : cluster(configs_of(count)) {}

    bool may_write(int id) { return machine(id).may_write(local(at(id))); }
    std::string no_vote_reason(int id) { return machine(id).no_vote_reason(local(at(id))); }
    void restart(int id)
    {
        crash(id);
        start(id);
    }
    /// Makes the leader forbid writes and then increment the epoch, as a failover does.
    void change_epoch()
    {
        const int id = leader();
        auto next = machine(id).newest();
        next.is_closed = true;
        decide(id, next);
        run_for(election);  // until all write grants have expired
        next = machine(id).newest();
        next.is_closed = false;
        ++next.memory.epoch;
        decide(id, next);
        run_for(second);
    }
    /// Returns the texts of all events of one kind since the node's start.
    std::vector<std::string> texts(int id, consensus_event::kind what)
    {
        std::vector<std::string> found;
        for (const auto& each : at(id).events) {
            if (each.what == what) found.push_back(each.text);
        }
        return found;
    }
};

}  // namespace

TEST_CASE("A single watchdog node becomes the leader at once")
{
    watchdog_simulator alone{configs_of(1), 1};
    alone.at(0).storage.file = text_of(basic_record{.epoch = 7, .primary = 1, .candidate = -1});
    alone.start(0);
    alone.run_for(100 * millisecond);
    REQUIRE(alone.is_healthy());
    CHECK(alone.machine(0).agreed().memory == basic_record{7, 1, -1});
    CHECK(alone.machine(0).lease_until() == pgtorii::clock::time_point::max());
}

TEST_CASE("Watchdog nodes that start together soon elect a leader")
{
    auto configs = configs_of(3);
    configs[1].priority = 5;
    for (std::uint64_t seed = 1; seed < 20; ++seed) {
        cluster three{configs, seed};
        INFO("seed " << seed << three.describe());
        CHECK(three.is_healthy());
        CHECK(three.leader() == 1);  // the highest wd_priority
    }
}

TEST_CASE("The decisions of a standalone pgtorii persist when it joins a new watchdog cluster")
{
    watchdog_simulator three{configs_of(3), 1};
    three.at(2).storage.file = text_of(basic_record{.epoch = 7, .primary = 1, .candidate = -1});
    for (int id = 0; id < 3; ++id) three.start(id);
    three.run_for(3 * election);
    REQUIRE(three.is_healthy());
    CHECK(three.machine(0).agreed().memory.epoch == 7);
}

TEST_CASE("The first election does not wait for all watchdog nodes")
{
    watchdog_simulator three{configs_of(3), 1};
    three.start(0);
    three.start(1);
    three.run_for(5 * election);
    REQUIRE(three.leader() >= 0);
    three.start(2);
    three.run_for(2 * election);
    CHECK(three.is_healthy());
}

TEST_CASE("An isolated watchdog node changes neither the leader nor the term")
{
    cluster three{3};
    const int leader = three.leader();
    const int isolated = (leader + 1) % 3;
    const auto term = three.machine(leader).term();
    three.at(isolated).is_isolated = true;
    three.run_for(election);
    CHECK_FALSE(three.may_write(isolated));
    three.run_for(60 * second);
    CHECK(three.leader() == leader);
    CHECK(three.machine(isolated).term() == term);
    three.at(isolated).is_isolated = false;
    three.run_for(election);
    CHECK(three.is_healthy());
    CHECK(three.machine(leader).term() == term);
}

TEST_CASE("A lost leader is replaced within two election timeouts, and the agreed state survives")
{
    cluster three{3};
    three.change_epoch();
    const int leader = three.leader();
    SECTION("killed")
    {
        three.crash(leader);
    }
    SECTION("cut off")
    {
        three.at(leader).is_isolated = true;
    }
    SECTION("stopped")
    {
        three.at(leader).stopped_until = three.now() + 60 * second;
    }
    three.run_for(2 * election);
    REQUIRE(three.leader() >= 0);
    CHECK(three.leader() != leader);
    CHECK(three.machine(three.leader()).agreed().memory.epoch == 1);
    three.at(leader).is_isolated = false;
    three.start(leader);
    three.run_for(60 * second);
    CHECK(three.is_healthy());
}

TEST_CASE("An election is not delayed for a lost leader with a higher priority")
{
    auto configs = configs_of(3);
    configs[1].priority = 5;
    int late_count = 0;
    constexpr std::uint64_t seed_count = 50;
    for (std::uint64_t seed = 1; seed <= seed_count; ++seed) {
        cluster three{configs, seed};
        REQUIRE(three.leader() == 1);
        three.crash(1);
        three.run_for(election + 3 * second / 2);
        if (three.leader() < 0) ++late_count;
        three.run_for(election);
        REQUIRE(three.leader() >= 0);
    }
    CHECK(late_count < 10);  // simultaneous candidates need another election
}

TEST_CASE("Two nodes whose pre-votes cross on slow connections do not split the vote")
{
    int split_count = 0;
    for (std::uint64_t seed = 1; seed <= pgtorii::test::rounds(300U); ++seed) {
        cluster three{configs_of(3), seed};
        three.slow_connections(300 * millisecond);
        three.run_for(election);
        const int lost = three.leader();
        const auto term = three.machine(lost).term();
        three.crash(lost);
        three.run_for(4 * election);
        REQUIRE(three.leader() >= 0);
        if (three.machine(three.leader()).term() != term + 1) ++split_count;
    }
    CHECK(split_count == 0);
}

TEST_CASE("A leader that can send but not receive is replaced once")
{
    cluster three{3};
    const int leader = three.leader();
    const auto term = three.machine(leader).term();
    three.at(leader).drops_incoming = true;
    three.run_for(4 * election);
    CHECK(three.leader() >= 0);
    CHECK(three.leader() != leader);
    three.run_for(60 * second);
    CHECK(three.machine(three.leader()).term() == term + 1);
}

TEST_CASE("Brief faults do not change the leader")
{
    cluster three{3};
    const int leader = three.leader();
    SECTION("the leader is suspended for half an election timeout")
    {
        three.at(leader).stopped_until = three.now() + election / 2;
    }
    SECTION("a follower has a slow disk")
    {
        three.at((leader + 1) % 3).is_slow = true;
    }
    SECTION("a follower is restarted repeatedly")
    {
        for (int i = 0; i < 20; ++i) {
            three.restart((leader + 1) % 3);
            three.run_for(second);
        }
    }
    three.change_epoch();
    three.run_for(20 * second);
    CHECK(three.leader() == leader);
    CHECK(three.machine(leader).term() == 1);
}

TEST_CASE("A leader that shuts down hands the leadership to another node")
{
    cluster three{3};
    three.change_epoch();
    const int leader = three.leader();
    three.machine(leader).leave(three.local(three.at(leader)));
    three.process_output(leader);
    CHECK(three.machine(leader).is_handing_over());
    three.run_for(second);
    CHECK_FALSE(three.machine(leader).is_handing_over());
    CHECK(three.leader() >= 0);
    CHECK(three.leader() != leader);
    CHECK(three.machine(three.leader()).agreed().memory.epoch == 1);
}

TEST_CASE("A watchdog node that serves no clients leads only if no other can")
{
    auto configs = configs_of(3);
    for (auto& each : configs) each.priority = 3 - each.self;
    const bool has_witness = configs[2].is_witness = GENERATE(false, true);
    cluster three{configs, GENERATE(range<std::uint64_t>(1, 4))};
    REQUIRE(three.leader() == 0);
    const auto state =
        GENERATE(availability::draining, availability::starting, availability::stopping);
    three.machine(1).on_availability(state, three.local(three.at(1)));
    three.process_output(1);
    three.run_for(second);
    const auto now = three.local(three.at(0));
    CHECK(three.machine(0).has_successor(now) == !has_witness);
    SECTION("the leader stops")
    {
        three.machine(0).on_availability(availability::stopping, now);
        CHECK(three.machine(0).has_successor(now) ==
              (!has_witness || state == availability::draining));
        three.machine(0).leave(now);
        three.process_output(0);
        three.run_for(second);
    }
    SECTION("the leader fails")
    {
        three.crash(0);
        three.run_for(3 * election);
    }
    CHECK(three.leader() == (has_witness ? 1 : 2));
}

TEST_CASE("The other nodes write without a pause while the leader hands over")
{
    cluster three{configs_of(3), GENERATE(range<std::uint64_t>(1, 10))};
    const int leader = three.leader();
    const int one = (leader + 1) % 3;
    const int other = (leader + 2) % 3;
    const bool keeps_serving = GENERATE(false, true);
    SECTION("all is well") {}
    SECTION("they have just been restarted")
    {
        three.restart(one);
        three.restart(other);
    }
    SECTION("one of them must not lead")
    {
        three.machine(one).set_ineligible("no network", three.local(three.at(one)));
    }
    three.run_for(3 * second / 2);
    three.machine(leader).leave(three.local(three.at(leader)), "", keeps_serving);
    three.process_output(leader);
    bool has_paused = false;
    for (int i = 0; i < 6000; ++i) {
        three.run_for(millisecond);
        if (!keeps_serving && three.at(leader).machine && !three.machine(leader).is_handing_over())
            three.crash(leader);
        has_paused |= !three.may_write(one) || !three.may_write(other) ||
                      (keeps_serving && !three.may_write(leader));
    }
    CHECK_FALSE(has_paused);
    CHECK(three.leader() >= 0);
    CHECK(three.leader() != leader);
}

TEST_CASE("A new leader that forbids writes waits only for inherited grants that may be in use")
{
    cluster five{5};
    const int leader = five.leader();
    const bool is_isolated = GENERATE(false, true);
    five.at((leader + 1) % 5).is_isolated = is_isolated;
    five.machine(leader).leave(five.local(five.at(leader)));
    five.process_output(leader);
    while (five.machine(leader).is_handing_over()) five.run_for(millisecond);
    five.crash(leader);
    five.run_for(second / 2);
    const int next = five.leader();
    REQUIRE(next >= 0);
    auto closed = five.machine(next).newest();
    closed.is_closed = true;
    five.decide(next, closed);
    five.run_for(second / 2);
    CHECK((five.machine(next).grants_end() > five.local(five.at(next))) == is_isolated);
}

TEST_CASE("A failover does not wait for the write grant of a long unresponsive node")
{
    cluster three{3};
    const int leader = three.leader();
    three.at((leader + 1) % 3).is_isolated = true;
    three.run_for(election + second);
    auto closed = three.machine(leader).newest();
    closed.is_closed = true;
    three.decide(leader, closed);
    three.run_for(second / 2);  // the other node returns its permission to write
    CHECK(three.machine(leader).grants_end() <= three.local(three.at(leader)));
}

TEST_CASE("A node may write after a reboot has reset its clock")
{
    cluster three{3};
    const int rebooted = (three.leader() + 1) % 3;
    three.crash(rebooted);
    three.at(rebooted).offset = second;
    three.start(rebooted);
    three.run_for(2 * election);
    CHECK(three.may_write(rebooted));
}

TEST_CASE("If no node can set the virtual IP, each tries once and the last one goes on leading")
{
    auto configs = configs_of(3);
    for (auto& each : configs) each.priority = 3 - each.self;
    cluster three{configs};
    const auto fail_for = [&three](int seconds) {
        for (int i = 0; i < seconds; ++i) {
            const int id = three.leader();
            REQUIRE(id >= 0);
            const auto now = three.local(three.at(id));
            three.machine(id).on_vip_result(true, now);
            if (three.machine(id).should_step_down_for_vip(now))
                three.machine(id).leave(now, "", true);
            three.process_output(id);
            three.run_for(second);
        }
    };
    fail_for(1000);
    CHECK(three.leader() == 2);
    CHECK(three.machine(2).term() == 3);
    three.restart(1);  // as after a repair
    fail_for(60);
    CHECK(three.machine(2).term() > 3);
    const auto term = three.machine(2).term();
    fail_for(1000);
    CHECK(three.machine(2).term() == term);
}

TEST_CASE("A watchdog node sends nothing after announcing its shutdown")
{
    cluster three{3};
    const int leader = three.leader();
    const int leaving = (leader + 1) % 3;
    three.machine(leaving).announce_shutdown(three.local(three.at(leaving)));
    three.process_output(leaving);
    three.run_for(2 * second);  // the node receives heartbeats, but does not answer
    const auto peers = three.machine(leader).peers();
    const auto found = std::ranges::find(peers, leaving, &peer_status::id);
    REQUIRE(found != peers.end());
    CHECK(found->has_left);
    CHECK(three.texts(leader, consensus_event::kind::left).size() == 1);
}

TEST_CASE("A drained watchdog node that waits for the others to stop still votes")
{
    cluster three{3};
    const int leader = three.leader();
    const int other = (leader + 1) % 3;
    const auto is_drained = [&](int id) {
        const auto peers = three.machine(leader).peers();
        const auto peer = std::find_if(peers.begin(), peers.end(),
                                       [id](const peer_status& each) { return each.id == id; });
        return three.machine(leader).is_drained(*peer, three.local(three.at(leader)));
    };
    CHECK_FALSE(is_drained(other));
    three.machine(other).announce_drained(three.local(three.at(other)));
    three.process_output(other);
    three.crash((leader + 2) % 3);
    three.run_for(election);
    CHECK(is_drained(other));
    CHECK(three.leader() == leader);
    three.run_for(2 * election);
    CHECK(is_drained((leader + 2) % 3));  // a lost node is not awaited
    CHECK_FALSE(is_drained(other));       // its announcement has expired: it may have restarted
}

TEST_CASE("A watchdog node whose disk is full reports that, and does not vote")
{
    cluster three{3};
    const int leader = three.leader();
    three.at(leader).is_disk_full = true;
    three.decide(leader, three.machine(leader).newest());
    three.run_for(3 * election);
    CHECK(three.leader() != leader);
    CHECK(three.no_vote_reason(leader) == "it could not write its state file");
    CHECK(three.may_write(leader));  // it follows the new leader, and has the agreed state
    three.at(leader).is_disk_full = false;
    three.run_for(2 * election);
    CHECK(three.is_healthy());
}

TEST_CASE(
    "A watchdog node that has lost its state file votes only after it has the state of all others")
{
    cluster three{3};
    three.change_epoch();
    for (int id = 0; id < 3; ++id) three.crash(id);
    auto& file = three.at(0).storage.file;
    std::string reason;
    SECTION("the file is corrupt")
    {
        file[file.size() / 2] ^= 1;
        reason = "its state file was corrupt";
    }
    SECTION("the file belongs to another node")
    {
        file = three.at(1).storage.file;
        reason = "its state file was corrupt or belonged to another node";
    }
    SECTION("the file is missing")
    {
        file.clear();
        reason = "it has no state file";
    }
    three.start(0);
    three.start(1);
    three.run_for(60 * second);
    CHECK_THAT(three.no_vote_reason(0), Catch::StartsWith(reason));
    CHECK_THAT(three.no_vote_reason(0),
               Catch::EndsWith("waiting for the state of these watchdog nodes: 2"));
    CHECK(three.leader() < 0);
    three.start(2);
    three.run_for(3 * election);
    CHECK(three.is_healthy());
    CHECK(three.machine(0).agreed().memory.epoch == 1);
}

TEST_CASE("Two hosts and a witness survive the loss of one host")
{
    auto configs = configs_of(3);
    configs[2].is_witness = true;
    configs[2].priority = 100;
    cluster three{configs};
    const int leader = three.leader();
    REQUIRE(leader < 2);
    // Only the leader and the witness have the last decision.
    three.at(1 - leader).is_isolated = true;
    three.change_epoch();
    three.crash(leader);
    three.at(1 - leader).is_isolated = false;
    three.run_for(3 * election);
    CHECK(three.leader() == 1 - leader);
    CHECK(three.machine(1 - leader).agreed().memory.epoch == 1);
    CHECK(three.may_write(1 - leader));
}

TEST_CASE("One of two watchdog nodes leads alone only if half of the votes are a quorum")
{
    auto configs = configs_of(2);
    const bool is_half_enough = GENERATE(true, false);
    const bool do_trusted_answer = GENERATE(true, false);
    for (auto& each : configs) each.allows_half_votes = is_half_enough;
    cluster two{configs};
    REQUIRE(two.is_healthy());
    const int leader = two.leader();
    two.machine(1 - leader).on_trusted_servers_checked(do_trusted_answer);
    two.crash(leader);
    two.run_for(4 * election);
    CHECK((two.leader() == 1 - leader) == (is_half_enough && do_trusted_answer));
    two.start(leader);
    two.run_for(4 * election);
    CHECK(two.is_healthy());
}

TEST_CASE("The leader decides on the proposal of any watchdog node")
{
    using kind = consensus_event::kind;
    cluster three{3};
    const int leader = three.leader();
    const int other = (leader + 1) % 3;
    const auto submit_proposal = [&](int id) {
        const auto present = three.local(three.at(id));
        const auto number = three.machine(id).propose({.node = 1}, present + 10s, present);
        three.process_output(id);
        three.run_for(2 * second);
        return number;
    };
    const auto answer = [&](int id, std::uint64_t number, const std::string& refusal) {
        three.machine(leader).answer(id, number, refusal, three.local(three.at(leader)));
        three.process_output(leader);
        three.run_for(second);
    };
    SECTION("accepted, and delivered to the leader once")
    {
        const int from = GENERATE_COPY(as<int>{}, leader, other);
        const auto number = submit_proposal(from);
        REQUIRE(three.texts(leader, kind::proposal_received).size() == 1);
        CHECK(three.at(leader).events.back().wanted == proposal{.node = 1});
        answer(from, number, "");
        CHECK(three.texts(from, kind::proposal_ended) == std::vector<std::string>{""});
    }
    SECTION("refused")
    {
        answer(other, submit_proposal(other), "node 1 is the last one");
        CHECK(three.texts(other, kind::proposal_ended) ==
              std::vector{std::string{"node 1 is the last one"}});
    }
    SECTION("without a leader")
    {
        three.crash(leader);
        three.at(other).is_isolated = true;
        submit_proposal(other);
        three.run_for(10 * second);
        REQUIRE(three.texts(other, kind::proposal_ended).size() == 1);
        CHECK_THAT(three.texts(other, kind::proposal_ended)[0], Catch::StartsWith("no leader"));
    }
}

TEST_CASE("A new list of watchdog nodes needs the consent of every node on it")
{
    cluster four{4};
    four.change_epoch();
    const auto before = four.at(0).config.members;
    const auto restart_with_node_list = [&](int id, watchdog_node_list members) {
        four.at(id).config.members = std::move(members);
        four.restart(id);
        four.run_for(3 * election);
    };
    SECTION("one leaves")
    {
        const watchdog_node_list after{before.begin(), before.begin() + 3};
        four.crash(3);
        restart_with_node_list(0, after);
        CHECK_THAT(four.no_vote_reason(0),
                   Catch::StartsWith("the list of watchdog nodes has changed"));
        CHECK(four.leader() < 0);  // two of four are not a quorum
        restart_with_node_list(1, after);
        CHECK(four.leader() < 0);
        restart_with_node_list(2, after);
        CHECK(four.leader() >= 0);
        CHECK(four.machine(0).agreed().memory.epoch == 1);
    }
    SECTION("most of them leave")
    {
        for (int id = 1; id < 4; ++id) four.crash(id);
        restart_with_node_list(0, {before[0]});
        CHECK_THAT(four.no_vote_reason(0), Catch::Contains("delete their pgtorii_ha"));
        four.run_for(10 * election);
        CHECK(four.leader() < 0);
    }
}

TEST_CASE("A watchdog node discards the state file of another cluster")
{
    cluster three{3};
    three.change_epoch();
    auto configs = configs_of(3);
    for (auto& config : configs) {
        for (auto& each : config.members) each.endpoint += ".elsewhere";
    }
    cluster others{configs};
    for (int i = 0; i < 3; ++i) others.change_epoch();
    three.crash(0);
    auto foreign = read_persistent_state(others.at(0).storage.file);
    foreign.members = three.at(0).config.members;
    foreign.term = 50;
    three.at(0).storage.file = text_of(foreign);
    three.start(0);
    three.run_for(60 * second);
    INFO(three.describe());
    CHECK(three.is_healthy());
    CHECK(three.machine(0).agreed().memory.epoch == 1);
    CHECK(three.machine(0).term() < 50);
}
