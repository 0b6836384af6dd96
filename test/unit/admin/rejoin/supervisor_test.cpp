#include "admin/rejoin/supervisor.hpp"

#include "admin/rejoin/rejoin_failure.hpp"
#include "admin/rejoin/storage_map.hpp"
#include "admin/rejoin/unit_control.hpp"

#include <catch2/catch.hpp>

#include <random>

namespace pgtorii::admin::rejoin {
namespace {

using namespace std::chrono_literals;
using problems::supervisor_state;

/// A host, its server and the cluster. It checks each action against what is really the case.
struct simulated_host final : supervised_host {
    clock::time_point now() const override { return time; }

    host_facts observe() override
    {
        host_facts facts{.condition = condition, .is_standby = is_standby};
        facts.is_primary = !is_standby;
        facts.is_left_alone = is_left_alone;
        if (!has_quorum) return facts;
        facts.primary = is_named_primary ? named_primary::this_server : named_primary::other_server;
        facts.is_failover_running = is_failover_running;
        if (condition != server_condition::running) return facts;
        facts.is_replaced = !is_standby && !is_named_primary;
        facts.is_stalled = is_standby && (needs_repair || !reaches_primary);
        return facts;
    }

    plan preview_rejoin() override
    {
        if (!reaches_primary) throw no_primary{"timeout expired"};
        return {.what = !needs_repair ? action::nothing
                        : is_refused  ? action::refuse
                                      : action::rewind};
    }

    rejoin_outcome rejoin() override
    {
        require_failed_server();
        ++rejoin_count;
        time += rejoin_time;
        is_left_alone = std::exchange(is_detached_during_rejoin, false);
        if (!has_quorum || !reaches_primary)
            return {.may_start = is_standby, .error = "timeout expired"};
        if (is_refused) return {.may_start = is_standby, .is_refused = true, .error = "restored"};
        is_standby = true;
        needs_repair = false;
        return {.may_start = true};
    }

    void stop() override
    {
        REQUIRE(condition == server_condition::running);
        REQUIRE((has_quorum && !is_left_alone && !is_named_primary && !is_failover_running));
        REQUIRE((!is_standby || (needs_repair && !is_refused)));
        condition = server_condition::failed;
    }

    void start() override
    {
        REQUIRE((condition == server_condition::failed && !is_left_alone));
        REQUIRE((is_standby || std::exchange(is_start_permitted, false)));
        if (!can_start) throw failure{"systemctl failed"};
        condition = server_condition::running;
    }

    bool ask_to_start() override
    {
        REQUIRE((condition == server_condition::failed && !is_standby));
        is_start_permitted = has_quorum && is_named_primary && !is_failover_running;
        return is_start_permitted;
    }

    void restart() override { FAIL("no restart was requested"); }

    void announce(const problems::supervisor_activity& now) override { activity = now; }

    void require_failed_server() const
    {
        REQUIRE((condition == server_condition::failed && !is_left_alone && !is_named_primary));
    }

    void run(supervisor& loop, clock::duration length)
    {
        for (const auto end = time + length; time < end;) time += loop.run_once() ? 1ms : 2s;
    }

    void suffer(std::minstd_rand& random)
    {
        const bool coin = random() % 2 == 0;
        const bool runs = condition == server_condition::running;
        switch (random() % 12) {
        case 0: condition = runs ? server_condition::failed : condition; break;
        case 1:
            condition = coin && runs ? server_condition::stopped : server_condition::running;
            break;
        case 2: has_quorum = coin; break;
        case 3: reaches_primary = coin; break;
        case 4: is_left_alone = coin; break;
        case 5: is_failover_running = coin; break;
        case 6: needs_repair = true; break;
        case 7: is_refused = coin; break;
        case 8: can_start = coin; break;
        case 10: is_detached_during_rejoin = true; break;
        case 9: is_named_primary = false; break;
        default:
            if (runs && !needs_repair) {
                is_named_primary = true;
                is_standby = false;
            }
        }
    }

    clock::time_point time{1h};
    clock::duration rejoin_time{};
    server_condition condition = server_condition::running;
    bool is_standby = true;
    bool needs_repair = false;
    bool is_refused = false;
    bool can_start = true;
    bool has_quorum = true;
    bool reaches_primary = true;
    bool is_named_primary = false;
    bool is_failover_running = false;
    bool is_left_alone = false;
    bool is_detached_during_rejoin = false;
    bool is_start_permitted = false;
    int rejoin_count = 0;
    problems::supervisor_activity activity;
};

}  // namespace

TEST_CASE("The supervisor harms nothing during random faults, and repairs the server after them")
{
    for (unsigned seed = 1; seed <= 2'000; ++seed) {
        CAPTURE(seed);
        std::minstd_rand random{seed};
        simulated_host host;
        std::optional<supervisor> loop{std::in_place, host};
        for (int fault = 0; fault < 20; ++fault) {
            host.suffer(random);
            if (random() % 8 == 0) loop.emplace(host);
            host.run(*loop, std::chrono::seconds{random() % 40});
        }
        host.has_quorum = host.reaches_primary = host.can_start = true;
        host.is_left_alone = host.is_failover_running = host.is_detached_during_rejoin = false;
        const auto before = host.condition;
        host.run(*loop, 2 * supervisor::retry_delay_max + supervisor::stall_grace);
        if (before == server_condition::stopped) {
            REQUIRE(host.condition == before);
        } else if (host.is_named_primary) {
            REQUIRE((host.condition == server_condition::running && !host.is_standby));
        } else if (host.is_refused &&
                   (host.needs_repair || !host.is_standby || before == server_condition::failed)) {
            REQUIRE(host.activity.state == supervisor_state::needs_person);
            REQUIRE((host.is_standby || host.condition == server_condition::failed));
        } else {
            REQUIRE((host.condition == server_condition::running && host.is_standby));
            REQUIRE((!host.needs_repair && host.activity.state == supervisor_state::idle));
        }
    }
}

TEST_CASE(
    "The supervisor spaces its attempts, and spends at most half of the time on failed rejoins")
{
    simulated_host host;
    host.condition = server_condition::failed;
    host.is_standby = host.reaches_primary = false;
    host.rejoin_time = GENERATE(0min, 10min);
    supervisor loop{host};
    host.run(loop, 1h);
    CHECK(host.rejoin_count == (host.rejoin_time == 0min ? 124 : 3));
    CHECK(host.activity.text == "will try again: timeout expired");
}

TEST_CASE("A long rejoin that has succeeded does not delay the supervisor")
{
    simulated_host host;
    host.condition = server_condition::failed;
    host.rejoin_time = 3h;
    supervisor loop{host};
    host.run(loop, 1s);
    host.condition = server_condition::failed;
    host.rejoin_time = {};
    host.run(loop, supervisor::retry_delay_max);
    CHECK(host.condition == server_condition::running);
}

TEST_CASE("The supervisor starts a standby without a quorum")
{
    simulated_host host;
    host.condition = server_condition::failed;
    host.has_quorum = false;
    supervisor loop{host};
    host.run(loop, 1s);
    CHECK(host.condition == server_condition::running);
}

TEST_CASE("A primary is restarted on request only while failover is paused")
{
    host_facts facts{.is_primary = true, .is_restart_requested = true};
    CHECK(next_step(facts) == supervision_step::rest);
    facts.is_left_alone = true;
    CHECK(next_step(facts) == supervision_step::restart);
}

TEST_CASE("A directory belongs to the last mount on its longest prefix")
{
    constexpr std::string_view table =
        "a /data xfs rw 0 0\nb / ext4 rw 0 0\nc /data/w\\040al xfs rw 0 0\n"
        "d /data/w\\040al tmpfs rw 0 0\n";
    CHECK(mount_of(table, "/database") == "/ (ext4)");
    CHECK(mount_of(table, "/data") == "/data (xfs)");
    CHECK(mount_of(table, "/data/main") == "/data (xfs)");
    CHECK(mount_of(table, "/data/w al/15") == "/data/w\\040al (tmpfs)");
}

TEST_CASE("A unit's state tells a failed start from a later failure")
{
    const auto state_of = [](std::string state, int begun, int active) {
        return parse_unit_state(state +
                                "\nInactiveExitTimestampMonotonic=" + std::to_string(begun) +
                                "\nActiveEnterTimestampMonotonic=" + std::to_string(active));
    };
    CHECK(state_of("ActiveState=failed\nJob=", 7, 5).is_owed_a_start);
    CHECK_FALSE(state_of("ActiveState=failed\nExecStartPre={ status=15/TERM }", 7, 5).has_failed);
    CHECK_FALSE(state_of("ActiveState=failed\nJob=", 5, 7).is_owed_a_start);
    CHECK_FALSE(state_of("ActiveState=inactive\nJob=", 7, 5).is_owed_a_start);
    CHECK_FALSE(state_of("ActiveState=inactive\nJob=", 0, 0).is_changing);
    CHECK(state_of("ActiveState=inactive\nJob=12", 0, 0).is_changing);
    CHECK_THROWS_AS(state_of("LoadState=not-found", 0, 0), failure);
}

TEST_CASE("A supervisor's report is shown while it is recent and its server has a problem")
{
    problems::supervisor_reports reports;
    const clock::time_point now{1h};
    const auto encoded = problems::encode_activity(
        {supervisor_state::needs_person, "password=hidden\n" + std::string(300, 'x')});
    CHECK(encoded.size() < 250);
    for (const int node : {-1, 1, 2, 100'000}) reports.note(node, encoded, now);
    const std::vector<problems::problem> known{{.node = -1}, {.node = 1}};
    const auto shown = reports.problems_beside(known, now);
    REQUIRE(shown.size() == 1);
    CHECK((shown[0].code == "repair_refused" && shown[0].node == 1));
    CHECK_FALSE(shown[0].detail.contains("hidden"));
    CHECK(reports.problems_beside(known, now + problems::supervisor_reports::life + 1s).empty());
}

}  // namespace pgtorii::admin::rejoin
