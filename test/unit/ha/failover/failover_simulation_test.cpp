// Runs the real cluster_state and failover_machine against model servers, under thousands of fault
// schedules. Each seed is one schedule, and a failure reports its seed.

#include "test/unit/ha/failover/failover_world.hpp"

#include "test/unit/rounds.hpp"

#include <catch2/catch.hpp>
#include <fmt/ranges.h>

using namespace pgtorii;
using namespace pgtorii::ha;
using namespace pgtorii::ha::test;

namespace {

class fault_schedule : failover_world {
public:
    explicit fault_schedule(unsigned seed) : failover_world(2 + static_cast<int>(seed % 3), seed)
    {
        config.failover.is_by_id = draw() < 0.2;
        if (draw() < 0.3) config.failover.fence_command = "fence";
        const auto mode = draw();
        config.failover.auto_promote = mode < 0.55;
        if (mode > 0.7) {
            config.failover.failover_command = "failover %d %m %P";
            config.failover.follow_primary_command = "follow %d %m";
            config.failover.guard = config::sync_guard::on;
            config.keeps_lost_away = true;
        }
        db.is_privileged = config.failover.auto_promote || draw() < 0.5;
        if (db.size() > 2 && draw() < 0.3) db[db.size() - 1].sender = 1;
        const int retries = pick(3);
        const auto health_period = pick(4) * 1s;
        for (auto& node : config.nodes) {
            node.failure_count_max = retries;
            node.health_period = health_period;
        }
        if (draw() < 0.6) make_synchronous();
        script_failure_rate = random_rate_up_to(0.5);
        script_hang_rate = random_rate_up_to(0.2);
    }

    /// Adds restart_command, priorities, pauses and frequent switchovers.
    void add_maintenance()
    {
        has_maintenance_ = db.is_privileged = uses_slots = true;
        config.failover.auto_promote = config.failover.failover_command.empty();
        config.failover.restart_command = "restart %d";
        start_failure_rate = random_rate_up_to(0.5);
        for (auto& node : config.nodes) node.failover_priority = pick(4);
    }

    void add_synchronous_mode()
    {
        if (db.synchronous_count == 0) make_synchronous();
        config.failover.synchronous_mode =
            draw() < 0.7 ? config::sync_mode::on : config::sync_mode::strict;
        config.failover.synchronous_node_count = 1 + pick(2);
    }

    void run()
    {
        start();
        run_for(1s);
        const std::array rates{
            random_rate_up_to(0.02),  random_rate_up_to(0.01),  random_rate_up_to(0.01),
            random_rate_up_to(0.02),  random_rate_up_to(0.01),  random_rate_up_to(0.002),
            random_rate_up_to(0.01),  random_rate_up_to(0.005), random_rate_up_to(0.005),
            random_rate_up_to(0.002), random_rate_up_to(0.01)};
        const auto heal_rate = 0.01 + random_rate_up_to(0.1);
        for (int tick = 0; tick < 600; ++tick) {
            for (std::size_t kind = 0; kind < rates.size(); ++kind) {
                if (draw() < rates[kind]) inject_fault(kind, pick(db.size()));
            }
            if (has_maintenance_) maintain();
            if (draw() < heal_rate) heal(pick(db.size()));
            run_for(100ms);
        }
        recover();
    }

private:
    int pick(int count) { return static_cast<int>(draw() * count); }
    double random_rate_up_to(double most) { return draw() < 0.5 ? draw() * most : 0; }

    void make_synchronous()
    {
        db.synchronous_count = db.size() == 4 && draw() < 0.3 ? 2 : 1;
        const bool is_wildcard = draw() < 0.3;
        std::vector<std::string> names;
        for (int id = 0; id < db.size(); ++id) {
            if (!is_wildcard && id > db.synchronous_count && draw() < 0.3) continue;
            db.synchronous_nodes.push_back(id);
            names.push_back(model_cluster::name_of(id));
        }
        if (is_wildcard) names = {"*"};
        db.synchronous_names =
            fmt::format("ANY {} ({})", db.synchronous_count, fmt::join(names, ", "));
        trace(db.synchronous_names);
    }

    void inject_fault(std::size_t kind, int id)
    {
        using enum admin_request::kind;
        trace(fmt::format("fault {} at node {}", kind, id));
        switch (kind) {
        case 0: db[id].runs = false; break;
        case 1: db[id].is_frozen = true; break;
        case 2: db[id].is_full = true; break;
        case 3: db[id].is_cut = true; break;
        case 4: db[id].is_replay_blocked = true; break;
        case 5: promote_by_hand(id); break;
        case 6: start(draw() < 0.3); break;
        case 7: ask(promote, id); break;
        case 8: ask(draw() < 0.5 ? detach : attach, id); break;
        case 9:  // a power cut
            for (auto& each : db.servers) each.runs = false;
            start(draw() < 0.3);
            break;
        default: rebuild_if_diverged(id);
        }
    }

    void maintain()
    {
        using enum admin_request::kind;
        if (draw() < 0.03 && !record().plan.is_active()) ask(promote, pick(db.size()));
        if (draw() < 0.005) ask(draw() < 0.4 ? pause : resume, -1);
        if (record().plan.restarts && draw() < 0.02)
            inject_fault(draw() < 0.5 ? 0 : 6, pick(db.size()));
    }

    void promote_by_hand(int id)
    {
        db[id].is_promoting = db[id].works() && db[id].in_recovery;
        was_promoted_by_hand = true;
    }

    void rebuild_if_diverged(int id)
    {
        const int primary = view().primary;
        if (primary >= 0 && db[primary].works() && !db[primary].extends(db[id]))
            db.rebuild(id, primary);
    }

    void heal(int id)
    {
        trace(fmt::format("node {} is healed", id));
        db.start(id);
        db[id].is_frozen = db[id].is_full = db[id].is_cut = db[id].is_replay_blocked = false;
    }

    /// Ends all faults, and checks that writes resume, either automatically or after the command in
    /// the hint.
    void recover()
    {
        start_failure_rate = script_failure_rate = script_hang_rate = 0;
        for (int id = 0; id < db.size(); ++id) heal(id);
        run_for(25s);
        if (view().primary < 0) run_for(15s);
        if (view().primary < 0) follow_hint();
        const int primary = view().primary;
        require_invariant(primary >= 0, "in the end there is no primary");
        require_invariant(!record().plan.is_active(), "in the end a plan is at work");
        require_invariant(unanswered_count == 0, "in the end an administrator waits for an answer");
        for (int id = 0; id < db.size(); ++id) {
            const bool gets_reads =
                view().is_valid(id) && !view().nodes[static_cast<std::size_t>(id)].is_astray;
            require_invariant(!gets_reads || db[primary].extends(db[id]),
                              "reads go to another history");
            require_invariant(!db[id].in_recovery || db[id].fenced == 0,
                              "a standby is still fenced");
            require_invariant(!db[id].has_standby_signal, "a running primary has standby.signal");
            if (id != primary) db.rebuild(id, primary);
        }
        // In strict mode commits need a standby in synchronous_standby_names, which lists only
        // attached ones.
        if (config.failover.synchronous_mode == config::sync_mode::strict) {
            for (int id = 0; id < db.size(); ++id) ask(admin_request::kind::attach, id);
            run_for(10s);
        }
        const int before = commit_count;
        run_for(2s);
        require_invariant(commit_count > before, "in the end nothing is committed");
    }

    void follow_hint()
    {
        const auto text = hint();
        const auto node_after = [&text](std::string_view command) {
            const auto at = text.find(command);
            return at == text.npos ? -1 : text[at + command.size()] - '0';
        };
        if (const int attached = node_after("pcp_attach_node -n "); attached >= 0)
            ask(admin_request::kind::attach, attached);
        else if (const int named = node_after("pcp_promote_node -n "); named >= 0)
            ask(admin_request::kind::promote, named);
        else if (const int promoted = node_after("pg_ctl promote on node "); promoted >= 0)
            promote_by_hand(promoted);
        run_for(15s);
    }

    bool has_maintenance_ = false;
};

}  // namespace

#if __has_feature(address_sanitizer) || __has_feature(thread_sanitizer)
constexpr unsigned default_count = pgtorii::test::rounds(50U);
#else
constexpr unsigned default_count = 500;
#endif

TEST_CASE("A candidate that is lost during its promotion turns out to be promoted")
{
    // With these seeds the candidate is adopted as the primary after a restart (two seeds), or
    // shares its timeline number with the next candidate.
    const auto seed = GENERATE(2930U, 8736U, 8663U);
    CHECK_NOTHROW(fault_schedule{seed}.run());
}

TEST_CASE("The candidate of a canceled switchover with a restart turns out to be promoted")
{
    fault_schedule schedule{GENERATE(1940U, 2257U)};
    schedule.add_maintenance();
    CHECK_NOTHROW(schedule.run());
}

TEST_CASE("The proof for a candidate still holds when its promotion finishes late")
{
    CHECK_NOTHROW(fault_schedule{6994}.run());
    for (const auto seed : {2393U, 3272U}) {
        fault_schedule schedule{seed};
        schedule.add_maintenance();
        schedule.add_synchronous_mode();
        CHECK_NOTHROW(schedule.run());
    }
}

TEST_CASE("A standby that followed a false primary while it rejected probes gets no reads")
{
    fault_schedule schedule{GENERATE(4118U, 6592U)};
    schedule.add_maintenance();
    CHECK_NOTHROW(schedule.run());
}

TEST_CASE("A promotion left over from a canceled failover does not discard later commits")
{
    failover_world world;
    auto& db = world.db;
    db.synchronous_names = "ANY 1 (db1, db2)";
    db.synchronous_count = 1;
    db.synchronous_nodes = {1, 2};
    world.start();
    world.run_for(3s);
    db[0].runs = false;
    db[1].wal = db[2].wal = db[0].wal;
    db.advance(1);
    db[1].is_replay_blocked = db[1].is_cut = true;
    world.run_for(15s);
    REQUIRE(db[1].is_promoting);

    db[1].is_frozen = true;
    db.start(0);
    const int before = world.commit_count;
    world.run_for(30s);
    REQUIRE(world.view().primary == 0);
    REQUIRE(world.commit_count > before);

    db[0].runs = db[2].runs = db[1].is_frozen = false;
    world.run_for(15s);
    db[1].is_replay_blocked = false;
    world.run_for(15s);
    CHECK(world.view().primary == -1);
    CHECK_THAT(world.hint(), Catch::Contains("pcp_promote_node -n 1"));

    db.start(2);
    world.run_for(15s);
    CHECK(world.view().primary == 2);
}

TEST_CASE(
    "However servers, scripts and administrators fail: no commit is lost unreported, and no hang")
{
    const char* const wanted = std::getenv("PGTORII_SIMULATIONS");
    const char* const first = std::getenv("PGTORII_SEED");
    const unsigned begin = first ? static_cast<unsigned>(std::atoi(first)) : 1;
    const unsigned count = wanted ? static_cast<unsigned>(std::atoi(wanted)) : default_count;
    const auto [has_maintenance, uses_synchronous_mode] =
        GENERATE(table<bool, bool>({{false, false}, {true, false}, {true, true}}));
    CAPTURE(has_maintenance, uses_synchronous_mode);
    std::string failures;
    int failure_count = 0;
    for (unsigned seed = begin; seed < begin + (has_maintenance && !wanted ? count / 2 : count);
         ++seed) {
        try {
            fault_schedule schedule{seed};
            if (has_maintenance) schedule.add_maintenance();
            if (uses_synchronous_mode) schedule.add_synchronous_mode();
            schedule.run();
        } catch (const std::runtime_error& wrong) {
            if (++failure_count <= 25)
                failures += "seed " + std::to_string(seed) + ": " + wrong.what() + "\n";
        }
    }
    INFO(failures);
    CHECK(failure_count == 0);
}
