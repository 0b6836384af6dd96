#include "ha/watchdog/isolated_leader.hpp"

#include "ha/watchdog/peer_reports.hpp"
#include "test/unit/ha/consensus/watchdog_simulator.hpp"

#include <catch2/catch.hpp>

#include <set>

using namespace pgtorii::ha;
using namespace pgtorii::ha::simulation;

namespace {

/// Watchdog nodes in front of one primary, each with the part of its driver that uses
/// isolated_leader. Node 0 leads at first, and a lower ID means a higher priority.
struct isolation_site : watchdog_simulator {
    std::set<int> cut_off;      // the nodes that cannot reach the primary
    std::set<int> idle;         // the nodes that no longer probe it
    int lost_in_handover = -1;  // a node that the network loses when a handover begins
    int step_down_count = 0;

    explicit isolation_site(int node_count, int witness = -1)
        : watchdog_simulator{ranked(node_count, witness), 1}
    {
        for (int id = 0; id < node_count; ++id) {
            start(id);
            drivers_.push_back({.rule = isolated_leader{at(id).config.times.election}});
        }
        run_for(15 * second);
        REQUIRE(leader() == 0);
        auto state = machine(0).newest();
        state.memory.primary = 0;
        decide(0, state);
        run(2);
    }

    void run(int seconds)
    {
        for (int round = 0; round < 4 * seconds; ++round) {
            for (int id = 0; id < count(); ++id) {
                if (at(id).machine && !at(id).config.is_witness) step(id);
            }
            run_for(second / 4);
        }
    }

private:
    struct driver {
        isolated_leader rule;
        pgtorii::clock::time_point probed_at{};
    };

    static std::vector<consensus_config> ranked(int node_count, int witness)
    {
        auto configs = configs_of(node_count);
        for (auto& each : configs) {
            each.priority = node_count - each.self;
            each.is_witness = each.self == witness;
        }
        return configs;
    }

    void step(int id)
    {
        auto& [rule, probed_at] = drivers_[static_cast<std::size_t>(id)];
        const auto time = local(at(id));
        if (!idle.contains(id)) probed_at = time;
        server_evidence server;
        server.probed_at = probed_at;
        server.is_lost = cut_off.contains(id);
        const cluster_evidence observed{.servers = {server}, .primary = server.is_lost ? -1 : 0};
        machine(id).on_reports(reports_of(observed, time), time);
        if (rule.step(observed, machine(id), time) == isolated_leader::action::step_down) {
            ++step_down_count;
            if (lost_in_handover >= 0) at(lost_in_handover).is_isolated = true;
            machine(id).leave(time, rule.reason(), true);
        }
        if (!machine(id).is_handing_over()) machine(id).set_ineligible(rule.reason(), time);
        process_output(id);
    }

    std::vector<driver> drivers_;
};

}  // namespace

TEST_CASE("A leader that has lost the primary's host hands over once, to a node that reaches it")
{
    const int count = GENERATE(3, 4, 5);
    isolation_site site{count};
    site.at(1).is_isolated = true;
    site.cut_off = {0};
    site.run(25);
    CHECK(site.leader() == 2);
    site.run(300);
    CHECK(site.leader() == 2);
    CHECK(site.step_down_count == 1);
}

TEST_CASE("Of two watchdog nodes, the one that reaches the primary leads")
{
    const bool has_stopped_witness = GENERATE(false, true);
    isolation_site site{has_stopped_witness ? 3 : 2, 2};
    if (has_stopped_witness) site.crash(2);
    site.cut_off = {0};
    site.run(300);
    CHECK(site.leader() == 1);
    CHECK(site.step_down_count == 1);
}

TEST_CASE("A handover passes over a preferred node that cannot reach the primary")
{
    isolation_site site{5};
    site.cut_off = {1};
    site.run(2);
    SECTION("the leader cannot reach it either")
    {
        site.cut_off.insert(0);
    }
    SECTION("an administrator asks for it")
    {
        site.machine(0).leave(site.local(site.at(0)), "requested", true);
    }
    site.run(15);
    CHECK(site.leader() == 2);
}

TEST_CASE("A leader that cannot reach the primary stays if a handover would not help")
{
    isolation_site site{3};
    site.cut_off = {0};
    SECTION("the majority cannot reach it, so a failover is due")
    {
        site.cut_off.insert(1);
    }
    SECTION("its host may have failed, and the remaining node has not probed it since")
    {
        site.crash(1);
        site.idle = {2};
    }
    SECTION("the other nodes may not lead")
    {
        for (const int id : {1, 2})
            site.machine(id).on_availability(availability::stopping, site.local(site.at(id)));
    }
    site.run(120);
    CHECK(site.leader() == 0);
    CHECK(site.step_down_count == 0);
}

TEST_CASE("A leader does not return the leadership to a node that cannot reach the primary")
{
    isolation_site site{2};
    site.cut_off = {0};
    site.run(120);
    REQUIRE(site.leader() == 1);
    auto& leader = site.machine(1);
    const auto now = [&site] { return site.local(site.at(1)); };
    CHECK(leader.has_successor(now()));  // for an administrator
    leader.on_availability(availability::draining, now());
    leader.on_vip_result(true, now());
    site.run(5);
    CHECK_FALSE(leader.has_successor(now()));
    CHECK_FALSE(leader.should_step_down_for_vip(now()));
    site.cut_off.clear();
    site.run(2);
    CHECK(leader.has_successor(now()));
    CHECK(leader.should_step_down_for_vip(now()));
}

TEST_CASE("After a handover that produces no leader, the former leader returns and stays")
{
    isolation_site site{3, 2};
    site.cut_off = {0};
    site.lost_in_handover = 1;
    site.run(35);
    CHECK(site.leader() == 0);
    site.at(1).is_isolated = false;
    site.run(300);
    CHECK(site.step_down_count == 1);
    CHECK(site.leader() == 0);
}
