// Which of several nodes serves a read, and when the read waits for one.

#include "core/session/route/balancer.hpp"

#include "core/session/route/route.hpp"
#include "test/unit/core/session/stage_fixture.hpp"

#include <catch2/catch.hpp>

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <set>
#include <string>
#include <utility>

namespace pgtorii::core::stage_test::balancer_test {

namespace {

using namespace std::literals;
using nodes = std::set<int>;
using by_node = std::array<int, 3>;
using view_change = void (*)(ha::cluster_view&);
using slot_outcome = checkout::pool_slot_outcome;

const std::string per_statement = "statement_level_load_balance = on\n";
const std::string least_busy = "load_balance_policy = least_busy\n";
const std::string to_standbys = "user_redirect_preference_list = 'u:standby'\n";
const std::string to_node_1 = "user_redirect_preference_list = 'u:1'\n";
const std::string session_reads = "causal_reads = session\n";
const std::string global_reads = "causal_reads = global\n";
const std::string cluster_reads = "causal_reads = cluster\n";

/// A session in transaction pooling whose load balance node is 1. Node 0 is the primary, and node 2
/// is another standby. Each node has one pool slot.
class three_nodes : worker_fixture {
public:
    explicit three_nodes(const std::string& parameters, by_node weights = {0, 1, 1})
        : worker_fixture(settings_without_failover_hold(
                             "num_init_children = 8\ndelay_threshold = 100\n" + parameters),
                         3)
    {
        change_view([&](ha::cluster_view& view) {
            for (auto& node : view.nodes) {
                node.weight = weights[static_cast<std::size_t>(node.id)];
                node.weight_normalized = node.weight / (weights[0] + weights[1] + weights[2]);
                node.replay_lsn = 1;
            }
        });
        worker_.random.seed(1);
        log_in(session);
        session.checkout.balanced_node = session.work().request.read_node = 1;
    }

    void change_view(const auto& change)
    {
        auto next = *cluster_->view;
        ++next.epoch;
        change(next);
        cluster_->publish(std::make_shared<const ha::cluster_view>(std::move(next)));
    }
    void run_requests(by_node counts)
    {
        for (std::size_t node = 0; node < counts.size(); ++node)
            worker_.figures.busy[node].add(static_cast<std::uint64_t>(counts[node]));
    }
    void fail_statements_on(int node)
    {
        for (int i = 0; i < 8; ++i) {
            counters_.count(node, routing::statement_class{});
            counters_.count_error(node, error_severity::error);
        }
    }
    /// Returns the nodes that serve a series of reads, each in a transaction of its own.
    nodes read_nodes()
    {
        nodes found;
        for (int i = 0; i < 200; ++i) {
            session.work().request.has_chosen_node = false;
            REQUIRE(choose_read_node(session));
            found.insert(read_node());
        }
        return found;
    }
    int read_node() { return session.work().request.read_node; }
    /// Makes the read depend on a commit that no standby has replayed.
    std::uint64_t need_commit() { return session.work().request.needed_ticket = causal_.request(); }
    ha::causal_board& board() { return causal_; }

    /// Gives the pool slot of a standby to another session.
    session_state& fill(int node)
    {
        auto& other = others_.emplace_back(worker_, 2 + others_.size(),
                                           peers_.emplace_back().connect(), "[local]", 0);
        log_in(other);
        auto taking = start(other.checkout.try_standby_slot(node, {}));
        REQUIRE(stage_fixture::result_of(taking));
        return other;
    }
    template <class Value>
    runtime::task<Value> start(runtime::task<Value> task)
    {
        task.start();
        react();
        return task;
    }
    void react()
    {
        for (int i = 0; i < 4; ++i) loop_.poll();
    }

private:
    void log_in(session_state& joining)
    {
        joining.take_work();
        joining.checkout.select_cluster(*cluster_);
        joining.client.join(pool_, {});
        joining.client.begin_statistics();
        joining.client.is_logged_in = joining.client.is_served = true;
        joining.client.mode = config::pool_mode::transaction;
    }

    std::list<peer> peers_;
    std::list<session_state> others_;

public:
    session_state session{worker_, 1, peers_.emplace_back().connect(), "[local]", 0};
    request_route read{.node = 1,
                       .choice = {routing::target::balanced, routing::reason::read_balanced}};
};

/// Generates the states in which node 2 must not take the reads of another standby.
auto unfit_substitutes()
{
    return Catch::Generators::values<view_change>({
        [](ha::cluster_view& view) { view.nodes[2].status = ha::node_status::down; },
        [](ha::cluster_view& view) { view.nodes[2].is_closed = true; },
        [](ha::cluster_view& view) { view.nodes[2].replication_delay = 101; },
        [](ha::cluster_view& view) { view.nodes[2].weight = view.nodes[2].weight_normalized = 0; },
        [](ha::cluster_view& view) { view.leaving = 2; },
    });
}

}  // namespace

TEST_CASE("A session keeps its node unless nodes are chosen for each transaction")
{
    CHECK(three_nodes{""}.read_nodes() == nodes{1});
    CHECK(three_nodes{per_statement}.read_nodes() == nodes{1, 2});
    CHECK(three_nodes{per_statement + to_node_1}.read_nodes() == nodes{1});
}

TEST_CASE("The statements of one request share the node that was drawn for it")
{
    three_nodes test{per_statement};
    nodes found;
    for (int i = 0; i < 50; ++i) {
        REQUIRE(choose_read_node(test.session));
        found.insert(test.read_node());
    }
    CHECK(found.size() == 1);
}

TEST_CASE("least_busy chooses the node that runs fewer requests for its weight")
{
    const auto [redirect, weights, running, expected] =
        GENERATE(table<std::string, by_node, by_node, nodes>({
            {"", {0, 1, 1}, {0, 0, 0}, {1, 2}},
            {"", {0, 1, 1}, {0, 2, 1}, {2}},
            {"", {0, 1, 1}, {0, 1, 2}, {1}},
            {"", {0, 3, 1}, {0, 2, 1}, {1}},
            {"", {0, 3, 1}, {0, 4, 1}, {2}},
            {"", {0, 1, 0}, {0, 9, 0}, {1}},
            {"", {1, 1, 0}, {0, 9, 0}, {0}},
            {to_standbys, {1, 1, 0}, {0, 9, 0}, {1}},
            {to_standbys, {1, 1, 1}, {0, 9, 8}, {2}},
            {to_node_1, {1, 1, 1}, {0, 9, 0}, {1}},
        }));
    CAPTURE(redirect, weights, running);
    three_nodes test{least_busy + redirect, weights};
    test.run_requests(running);
    CHECK(test.read_nodes() == expected);
}

TEST_CASE("least_busy passes over an idle standby that cannot serve reads")
{
    three_nodes test{least_busy};
    test.run_requests({0, 9, 0});
    test.change_view(GENERATE(unfit_substitutes()));
    CHECK(test.read_nodes() == nodes{1});
}

TEST_CASE("least_busy gives a failing standby no more than its weight")
{
    three_nodes test{least_busy};
    test.run_requests({0, 9, 0});
    test.fail_statements_on(2);
    CHECK(test.read_nodes() == nodes{1, 2});
}

TEST_CASE("prefer_lower_delay_standby replaces only a lagging standby, by one that does not lag")
{
    const auto [is_on, own_delay, other_delay, expected] = GENERATE(table<bool, int, int, int>({
        {true, 101, 100, 2},
        {true, 100, 0, 1},
        {true, 200, 101, 1},
        {false, 101, 0, 1},
    }));
    CAPTURE(is_on, own_delay, other_delay);
    three_nodes test{is_on ? "prefer_lower_delay_standby = on" : ""};
    test.change_view([&](ha::cluster_view& view) {
        view.nodes[1].replication_delay = own_delay;
        view.nodes[2].replication_delay = other_delay;
    });
    CHECK(test.read_nodes() == nodes{expected});
}

TEST_CASE("A standby that has replayed a needed commit stands in for the session's own")
{
    three_nodes test{session_reads, {1, 1, 1}};
    const auto ticket = test.need_commit();
    CHECK_FALSE(choose_read_node(test.session));
    test.board().publish(2, {.replayed = ticket});
    SECTION("until the session's own has replayed it")
    {
        CHECK(test.read_nodes() == nodes{2});
        CHECK(test.session.checkout.balanced_node == 1);
        test.board().publish(1, {.replayed = ticket});
        CHECK(test.read_nodes() == nodes{1});
    }
    SECTION("unless it cannot serve reads")
    {
        test.change_view(GENERATE(unfit_substitutes()));
        CHECK_FALSE(choose_read_node(test.session));
        CHECK(test.read_node() == 1);
    }
}

TEST_CASE("With causal_reads = cluster, a read stays with its own standby if that keeps up")
{
    const auto [redirect, lag, previous_lag, has_waited, expected] =
        GENERATE(table<std::string, clock::duration, clock::duration, bool, int>({
            {"", 9ms, 9ms, false, 1},
            {"", 10ms, 0ms, false, 2},
            {"", 0ms, 10ms, false, 2},
            {"", 0ms, 0ms, true, 2},
            {to_standbys, 10ms, 0ms, false, 2},
            {to_node_1, 99ms, 0ms, false, 1},
            {to_node_1, 100ms, 0ms, false, 2},
        }));
    CAPTURE(redirect, lag, previous_lag, has_waited);
    three_nodes test{cluster_reads + redirect};
    test.board().publish(2, {.replayed = test.need_commit()});
    test.board().publish(1, {.lag = lag, .previous_lag = previous_lag});
    test.session.work().request.has_waited = has_waited;
    CHECK(choose_read_node(test.session) == (expected == 2));
    CHECK(test.read_node() == expected);
}

TEST_CASE("causal_reads_timeout decides whether a read waits for replay")
{
    const std::string for_drivers = "load_balance_driver_transactions = on";
    const auto [parameters, primary_weight, own_lag, other_lag, waits] =
        GENERATE_COPY(table<std::string, int, clock::duration, clock::duration, bool>({
            {"", 0, 99ms, 1s, true},
            {"", 0, 1s, 99ms, true},
            {"", 0, 100ms, 100ms, false},
            {"", 1, 0ms, 0ms, false},
            {for_drivers, 1, 9ms, 1s, true},
            {for_drivers, 1, 10ms, 1s, false},
            {"causal_reads_timeout = 50ms", 1, 1s, 1s, true},
        }));
    CAPTURE(parameters, primary_weight, own_lag, other_lag);
    three_nodes test{session_reads + parameters, {primary_weight, 1, 1}};
    test.need_commit();
    test.board().publish(1, {.lag = own_lag, .previous_lag = 1s});
    test.board().publish(2, {.lag = other_lag, .previous_lag = 1s});
    CHECK(waits_for_replay(test.session) == waits);
}

TEST_CASE("Only reads that could as well go to the primary stop waiting when polls are too many")
{
    const std::string for_drivers = "load_balance_driver_transactions = on\n";
    const auto [parameters, primary_weight, is_waiting, waits] =
        GENERATE_COPY(table<std::string, int, bool, bool>({
            {for_drivers, 1, false, false},
            {for_drivers, 1, true, true},
            {for_drivers, 0, false, true},
            {for_drivers + "causal_reads_timeout = 50ms", 1, false, true},
        }));
    CAPTURE(parameters, primary_weight, is_waiting);
    three_nodes test{session_reads + parameters, {primary_weight, 1, 1}};
    test.need_commit();
    REQUIRE(waits_for_replay(test.session));
    while (test.board().admit_optional_wait(test.session.now()))
        test.board().note_extra_sample(test.session.now());
    test.session.work().request.may_wait_for_replay = true;
    if (!is_waiting) begin_routing(test.session);
    CHECK(waits_for_replay(test.session) == waits);
}

TEST_CASE("No read waits for standbys whose replay position is unknown")
{
    three_nodes test{GENERATE(session_reads, cluster_reads) + "causal_reads_timeout = 1s"};
    test.need_commit();
    test.board().publish({.is_available = true});
    REQUIRE(waits_for_replay(test.session));
    test.change_view([](ha::cluster_view& view) {
        view.nodes[1].replay_lsn = 0;
        view.nodes[2].may_be_several = true;
    });
    CHECK_FALSE(waits_for_replay(test.session));
}

TEST_CASE("With causal_reads = cluster, only a read that waits hurries the primary's sample")
{
    const auto [is_available, is_sampled, lag, previous_lag, waits] =
        GENERATE(table<bool, bool, clock::duration, clock::duration, bool>({
            {true, false, 99ms, 1s, true},
            {true, false, 100ms, 0ms, false},
            {true, true, 0ms, 99ms, true},
            {true, true, 0ms, 100ms, false},
            {false, false, 0ms, 0ms, false},
        }));
    CAPTURE(is_available, is_sampled, lag, previous_lag);
    three_nodes test{cluster_reads, {1, 1, 0}};
    auto& board = test.board();
    const auto ticket = test.session.work().request.needed_ticket = board.next_ticket();
    board.publish({.ticket = is_sampled ? ticket : 0, .is_available = is_available});
    board.publish(1, {.lag = lag, .previous_lag = previous_lag});
    CHECK(waits_for_replay(test.session) == waits);
    CHECK(board.last_ticket() == ticket);
    CHECK(board.hurried_ticket() == (waits ? ticket : 0));
}

TEST_CASE("A read overflows to another standby only if it cannot see older data there")
{
    const auto [parameters, may_overflow, needs_proof] = GENERATE(table<std::string, bool, bool>({
        {"", false, true},
        {session_reads, false, true},
        {global_reads, true, true},
        {cluster_reads, true, false},
        {per_statement, true, false},
        {least_busy, true, false},
        {per_statement + to_standbys, true, false},
        {per_statement + to_node_1, false, false},
    }));
    CAPTURE(parameters);
    three_nodes test{parameters, {1, 1, 1}};
    CHECK(may_overflow_to(test.session, 2) == may_overflow);
    CHECK(needs_proof_to_overflow(test.session) == needs_proof);
    CHECK_FALSE(may_overflow_to(test.session, 0));
    test.need_commit();
    CHECK_FALSE(may_overflow_to(test.session, 2));
}

TEST_CASE("A transaction avoids a standby that runs num_init_children / 2 requests")
{
    const auto [parameters, weights, running, expected] =
        GENERATE(table<std::string, by_node, by_node, int>({
            {per_statement, {0, 1, 1}, {0, 3, 0}, 1},
            {per_statement, {0, 1, 1}, {0, 4, 3}, 2},
            {per_statement, {0, 1, 1}, {0, 4, 4}, 1},
            {per_statement, {0, 1, 2}, {0, 4, 7}, 2},
            {per_statement, {0, 2, 1}, {0, 4, 2}, 1},
            {per_statement, {1, 1, 1}, {0, 4, 1}, 0},
            {per_statement, {1, 1, 1}, {1, 4, 0}, 2},
            {per_statement + to_standbys, {1, 1, 1}, {0, 4, 1}, 2},
            {per_statement + to_node_1, {1, 1, 1}, {0, 4, 0}, 1},
            {"", {1, 1, 1}, {0, 4, 0}, 1},
            {global_reads, {1, 1, 1}, {1, 4, 0}, 0},
            {cluster_reads, {1, 1, 1}, {1, 4, 0}, 2},
        }));
    CAPTURE(parameters, weights, running);
    three_nodes test{parameters, weights};
    test.run_requests(running);
    avoid_congested_standby(test.session, test.read);
    CHECK(test.read.node == expected);
    CHECK(test.read.choice.target ==
          (expected == 0 ? routing::target::primary : routing::target::balanced));
    if (expected != 0) CHECK(test.read_node() == expected);
}

TEST_CASE("A transaction stays on a congested standby")
{
    three_nodes test{per_statement};
    test.run_requests({0, 4, 0});
    SECTION("if the other one fails its statements")
    {
        test.fail_statements_on(2);
    }
    SECTION("if the other one cannot serve reads")
    {
        test.change_view(GENERATE(unfit_substitutes()));
    }
    SECTION("in session pooling")
    {
        test.session.client.mode = config::pool_mode::session;
    }
    SECTION("if its request is not load-balanced")
    {
        test.read.choice = {routing::target::primary, routing::reason::portal_place};
    }
    avoid_congested_standby(test.session, test.read);
    CHECK(test.read.node == 1);
}

TEST_CASE("A read takes the pool slot of another standby only if its own is full")
{
    three_nodes test{GENERATE(per_statement, cluster_reads)};
    const bool is_full = GENERATE(false, true);
    if (is_full) test.fill(1);
    auto search = test.start(take_slot(test.session, test.read));
    CHECK(stage_fixture::result_of(search) == slot_outcome::taken);
    const int expected = is_full ? 2 : 1;
    CHECK(test.read.node == expected);
    CHECK(test.read_node() == expected);
    CHECK(test.session.checkout.has_pool_slot_for(expected));
    CHECK(test.session.checkout.balanced_node == 1);
    CHECK_FALSE(test.session.checkout.has_primary_slot());
}

TEST_CASE("In transaction pooling, a read that cannot go elsewhere waits for its full standby")
{
    const bool may_change_node = GENERATE(false, true);
    three_nodes test{may_change_node ? per_statement : ""};
    auto& holder = test.fill(1);
    if (may_change_node) test.fill(2);
    auto search = test.start(take_slot(test.session, test.read));
    REQUIRE_FALSE(search.is_done());
    holder.checkout.release_pool_slots();
    test.react();
    CHECK(stage_fixture::result_of(search) == slot_outcome::taken);
    CHECK(test.read.node == 1);
    CHECK(test.session.checkout.has_pool_slot_for(1));
}

TEST_CASE("In session pooling, a read goes to the primary if its standby is full")
{
    three_nodes test{""};
    test.session.client.mode = config::pool_mode::session;
    test.fill(1);
    auto search = test.start(take_slot(test.session, test.read));
    CHECK(stage_fixture::result_of(search) == slot_outcome::taken);
    CHECK(test.read.node == 0);
    CHECK(test.read.choice.reason == routing::reason::no_standby);
    CHECK(test.session.checkout.has_primary_slot());
}

}  // namespace pgtorii::core::stage_test::balancer_test
