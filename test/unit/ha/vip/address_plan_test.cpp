#include "ha/vip/address_plan.hpp"

#include <catch2/catch.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <random>
#include <string>
#include <vector>

using namespace pgtorii;
using namespace pgtorii::ha;
using namespace std::chrono_literals;

namespace {

using texts = std::vector<std::string>;
using kind = address_order::kind;

/// A host whose kernel has one address at most. Commands run until the test ends them.
struct simulated_vip_host {
    explicit simulated_vip_host(address_config config) : plan(std::move(config)) {}

    void start()
    {
        plan.start(now);
        process_output();
    }
    void lease(clock::duration length = 4600ms)
    {
        lease_until = now + length;
        plan.on_lease(lease_until, now);
        process_output();
    }
    void give_up()
    {
        plan.give_up(now);
        process_output();
    }
    /// Advances the time, and renews the lease twice a second.
    void lead(clock::duration time)
    {
        const auto until = now + time;
        for (lease(); now < until; lease()) advance_to(now + 500ms);
    }
    /// Advances the time, and runs the plan at each of its wakeup times.
    void advance_to(clock::time_point until)
    {
        while (plan.wake_at() <= until) {
            now = std::max(now, plan.wake_at());
            plan.step(now);
            process_output();
        }
        now = until;
    }
    /// Finishes the oldest running command that contains `word`. It fails if `cause` is not empty.
    void finish_command(const std::string& word, const std::string& cause = {})
    {
        const auto found = std::ranges::find_if(commands, [&word](const address_order& each) {
            return each.text.find(word) != std::string::npos;
        });
        REQUIRE(found != commands.end());
        const auto id = found->id;
        commands.erase(found);
        if (cause.empty() && word == "up" && !is_in_cloud) address_until = clock::time_point::max();
        if (cause.empty() && word == "down") address_until = std::min(address_until, now);
        plan.on_result(id, {.is_done = cause.empty(), .cause = cause}, now);
        process_output();
    }
    bool has_address() const { return now < address_until; }

    /// Returns the actions that the plan has requested since the last call.
    texts take_requested_actions() { return std::exchange(requested_actions, {}); }
    texts log() { return std::exchange(logged, {}); }
    bool logs(const std::string& message)
    {
        const auto lines = log();
        return std::ranges::find(lines, message) != lines.end();
    }

    address_plan plan;
    clock::time_point now{1000s};
    clock::time_point lease_until{};
    clock::time_point address_until{};
    std::string label = "eth0:0";
    bool is_in_cloud = false;  // the virtual IP is routed here, but is on no interface
    address_result change_result{.is_done = true};    // the result of `set` and `remove`
    address_result announce_result{.is_done = true};  // the result of `announce`
    std::vector<address_order> commands;
    texts requested_actions;
    texts logged;

private:
    void process_output()
    {
        for (auto orders = plan.take_orders(); !orders.empty(); orders = plan.take_orders())
            for (const auto& each : orders) carry_out(each);
        for (const auto& each : plan.take_log()) logged.push_back(each.message);
    }

    void carry_out(const address_order& what)
    {
        address_result how{.is_done = true};
        switch (what.what) {
        case kind::clear_cache: requested_actions.emplace_back("clear cache"); break;
        case kind::command:
            requested_actions.push_back(what.text);
            commands.push_back(what);
            return;
        case kind::set:
            requested_actions.push_back(fmt::format("set {}", what.lifetime.count()));
            how = change_result;
            how.is_present = has_address();
            if (how.is_done) address_until = now + what.lifetime;
            break;
        case kind::remove:
            requested_actions.emplace_back("remove");
            how = change_result;
            if (how.is_done) address_until = std::min(address_until, now);
            break;
        case kind::announce:
            requested_actions.emplace_back("announce");
            how = announce_result;
            break;
        case kind::check:
            how.is_present = has_address();
            how.is_permanent = address_until == clock::time_point::max();
            how.label = label;
            break;
        }
        plan.on_result(what.id, how, now);
    }
};

address_config netlink_vip_config()
{
    return {.text = "10.0.0.100",
            .address = config::ip_address::parse("10.0.0.100"),
            .binding = interface_binding{.device = "eth0", .prefix_bits = 24, .label = "eth0:0"},
            .up_command = "up",
            .down_command = "down",
            .announce_command = "arping",
            .is_arping = true,
            .test_command = "ask",
            .clears_cache = true,
            .escalation_command = "escalate",
            .de_escalation_command = "resign"};
}

address_config command_vip_config()
{
    auto config = netlink_vip_config();
    config.binding.reset();
    config.clears_cache = false;
    config.escalation_command.clear();
    config.de_escalation_command.clear();
    return config;
}

}  // namespace

TEST_CASE("A new leader clears the cache, runs wd_escalation_command, and then adds the virtual IP")
{
    simulated_vip_host node{netlink_vip_config()};
    node.start();
    node.advance_to(node.now + 60s);
    CHECK(node.take_requested_actions().empty());

    node.lease();
    CHECK(node.take_requested_actions() == texts{"clear cache", "escalate"});
    CHECK(node.plan.at() == address_step::escalating);
    node.lead(2s);
    CHECK(node.take_requested_actions().empty());
    node.finish_command("escalate");
    CHECK(node.take_requested_actions() == texts{"set 4", "announce"});
    CHECK(node.plan.is_escalated());
    CHECK(node.log() == texts{"watchdog: escalation started",
                              "clearing all the query cache on shared memory",
                              "watchdog escalation successful",
                              "successfully acquired the delegate IP:\"10.0.0.100\""});
}

TEST_CASE("The virtual IP is renewed with the lease, and announced for ten seconds")
{
    auto config = netlink_vip_config();
    config.escalation_command.clear();
    simulated_vip_host node{config};
    node.start();
    node.lead(30s);
    const auto orders = node.take_requested_actions();
    CHECK(std::ranges::count(orders, "announce") == 11);
    CHECK(std::ranges::count(orders, "set 4") == 31);
    CHECK(node.has_address());
}

TEST_CASE("The virtual IP has no gaps even if the lease allows a lifetime of only one second")
{
    auto config = netlink_vip_config();
    config.escalation_command.clear();
    simulated_vip_host node{config};
    node.start();
    node.lease(1640ms);
    for (int i = 0; i < 20; ++i) {
        node.advance_to(node.now + 400ms);
        CHECK(node.has_address());
        node.lease(1640ms);
        CHECK(node.address_until < node.lease_until);
    }
    CHECK(std::ranges::count(node.take_requested_actions(), "set 1") == 21);
}

TEST_CASE("A leader that steps down removes the virtual IP first")
{
    simulated_vip_host node{netlink_vip_config()};
    node.start();
    node.lease();
    node.finish_command("escalate");
    node.take_requested_actions();
    node.log();
    node.give_up();
    CHECK(node.take_requested_actions() == texts{"remove", "resign"});
    CHECK_FALSE(node.plan.is_released());
    node.finish_command("resign");
    CHECK(node.plan.is_released());
    CHECK(node.log() == texts{"watchdog: de-escalation started",
                              "successfully released the delegate IP:\"10.0.0.100\"",
                              "watchdog de-escalation successful"});
}

TEST_CASE("A lease that is not renewed is given up before its end")
{
    simulated_vip_host node{netlink_vip_config()};
    node.start();
    node.lease();
    node.finish_command("escalate");
    node.take_requested_actions();
    node.advance_to(node.lease_until - 601ms);
    CHECK(std::ranges::count(node.take_requested_actions(), "remove") == 0);
    node.advance_to(node.lease_until - 600ms);
    CHECK(node.take_requested_actions() == texts{"remove", "resign"});

    SECTION("a regained lease starts a new escalation")
    {
        node.lease();
        CHECK(node.take_requested_actions().empty());
        node.finish_command("resign");
        CHECK(node.take_requested_actions() == texts{"clear cache", "escalate"});
    }
    SECTION("a de-escalation that hangs delays a new escalation for five seconds")
    {
        node.lead(4s);
        CHECK(node.take_requested_actions().empty());
        node.lead(2s);
        CHECK(node.take_requested_actions() == texts{"clear cache", "escalate"});
    }
}

TEST_CASE("A process that was suspended beyond its lease de-escalates at once")
{
    simulated_vip_host node{netlink_vip_config()};
    node.start();
    node.lease();
    node.finish_command("escalate");
    node.take_requested_actions();
    node.log();
    node.now += 1min;
    CHECK_FALSE(node.has_address());
    node.advance_to(node.now);
    CHECK(node.take_requested_actions() == texts{"remove", "resign"});
    CHECK(node.logs("leader lease expired 55400 ms before this process noticed"));
}

TEST_CASE("A lease that has expired or is about to expire starts no escalation")
{
    simulated_vip_host node{netlink_vip_config()};
    node.start();
    node.plan.on_lease(node.now - 1s, node.now);
    node.lease(500ms);
    CHECK(node.plan.at() == address_step::resting);
    CHECK(node.take_requested_actions().empty());
}

TEST_CASE("An escalation goes on without a command that hangs")
{
    simulated_vip_host node{netlink_vip_config()};
    node.start();
    node.lead(4500ms);
    CHECK(node.take_requested_actions() == texts{"clear cache", "escalate"});
    node.lead(1s);
    CHECK(node.has_address());
    CHECK(node.logs("wd_escalation_command has not finished yet"));
    node.finish_command("escalate", "timed out");
    CHECK(node.logs("watchdog escalation command exit abnormally"));
}

TEST_CASE("A de-escalation waits a limited time for wd_escalation_command")
{
    simulated_vip_host node{netlink_vip_config()};
    node.start();
    node.lease();
    node.take_requested_actions();
    node.give_up();
    CHECK(node.take_requested_actions().empty());
    SECTION("it ends")
    {
        node.finish_command("escalate", "exit code 3");
        CHECK(node.take_requested_actions() == texts{"resign"});
        CHECK(node.logs("watchdog escalation command failed with exit status: 3"));
    }
    SECTION("it hangs")
    {
        node.advance_to(node.now + 5s);
        CHECK(node.take_requested_actions() == texts{"resign"});
    }
}

TEST_CASE("A failure to add the virtual IP is retried, and logged once")
{
    auto config = netlink_vip_config();
    config.escalation_command.clear();
    simulated_vip_host node{config};
    node.change_result = {.is_done = false, .cause = "No such device"};
    node.start();
    node.lead(10s);
    const auto tries = node.take_requested_actions();
    CHECK(std::ranges::count(tries, "set 4") + std::ranges::count(tries, "set 3") == 11);
    CHECK(node.plan.failure() == "No such device");
    CHECK(node.log() == texts{"watchdog: escalation started",
                              "clearing all the query cache on shared memory",
                              "watchdog escalation failed to acquire delegate IP"});
    node.change_result = {.is_done = true};
    node.lead(2s);
    CHECK(node.has_address());
    CHECK(node.plan.failure().empty());
}

TEST_CASE("A virtual IP that another program has removed is added and announced again")
{
    auto config = netlink_vip_config();
    config.escalation_command.clear();
    simulated_vip_host node{config};
    node.start();
    node.lead(20s);
    node.take_requested_actions();
    node.address_until = node.now;
    node.lead(2s);
    CHECK(node.has_address());
    CHECK(std::ranges::count(node.take_requested_actions(), "announce") >= 1);
    CHECK(node.logs("virtual IP has disappeared, adding it again"));
}

TEST_CASE("Without CAP_NET_ADMIN, if_up_cmd and if_down_cmd manage the virtual IP")
{
    auto config = netlink_vip_config();
    config.escalation_command.clear();
    config.de_escalation_command.clear();
    simulated_vip_host node{config};
    node.change_result = {
        .is_done = false, .cause = "Operation not permitted", .is_forbidden = true};
    node.start();
    node.lease();
    CHECK(node.take_requested_actions() == texts{"clear cache", "set 4", "up"});
    node.finish_command("up");
    CHECK(node.take_requested_actions() == texts{"arping"});
    CHECK(node.logs("successfully acquired the delegate IP:\"10.0.0.100\""));
    node.give_up();
    CHECK(node.take_requested_actions() == texts{"down"});
    node.finish_command("down");
    CHECK(node.plan.is_released());
}

TEST_CASE("Without the privilege to send ARP packets, arping_cmd announces the virtual IP")
{
    auto config = netlink_vip_config();
    config.escalation_command.clear();
    simulated_vip_host node{config};
    node.announce_result = {
        .is_done = false, .cause = "Operation not permitted", .is_forbidden = true};
    node.start();
    node.lease();
    CHECK(node.take_requested_actions() == texts{"clear cache", "set 4", "announce", "arping"});
    CHECK(node.has_address());
}

TEST_CASE("An arping_cmd that is not arping runs once, beside our own announcements")
{
    auto config = netlink_vip_config();
    config.escalation_command.clear();
    config.announce_command = "tell_router";
    config.is_arping = false;
    simulated_vip_host node{config};
    node.start();
    node.lead(15s);
    const auto orders = node.take_requested_actions();
    CHECK(std::ranges::count(orders, "tell_router") == 1);
    CHECK(std::ranges::count(orders, "announce") == 11);
}

TEST_CASE("A virtual IP that if_up_cmd adds too late is removed again")
{
    simulated_vip_host node{command_vip_config()};
    node.start();
    node.lease();
    CHECK(node.take_requested_actions() == texts{"up"});
    node.give_up();
    CHECK(node.take_requested_actions() == texts{"down"});
    SECTION("if_up_cmd ends after if_down_cmd")
    {
        node.finish_command("down");
        node.finish_command("up");
        CHECK(node.take_requested_actions() == texts{"down"});
    }
    SECTION("if_up_cmd ends before if_down_cmd")
    {
        node.finish_command("up");
        CHECK(node.take_requested_actions().empty());
        node.finish_command("down");
        CHECK(node.take_requested_actions() == texts{"down"});
    }
    node.finish_command("down");
    CHECK_FALSE(node.has_address());
    CHECK(node.plan.is_released());
}

TEST_CASE("A new leader waits for a pending removal before it adds the virtual IP")
{
    simulated_vip_host node{command_vip_config()};
    node.start();
    node.lease();
    node.finish_command("up");
    node.give_up();
    node.take_requested_actions();
    node.advance_to(node.now + 10s);
    node.lease();
    CHECK(node.plan.at() == address_step::raising);
    CHECK(node.take_requested_actions().empty());
    node.finish_command("down");
    CHECK(node.take_requested_actions() == texts{"up"});
}

TEST_CASE("A virtual IP that comes up while a late if_down_cmd runs is added again")
{
    simulated_vip_host node{command_vip_config()};
    node.start();
    node.lease();
    node.give_up();
    node.advance_to(node.now + 10s);
    node.lease();
    CHECK(node.take_requested_actions() == texts{"up", "down"});
    node.finish_command("up");
    CHECK(node.plan.at() == address_step::raising);
    node.finish_command("down");
    CHECK(node.take_requested_actions() == texts{"up"});
}

TEST_CASE("if_up_cmd is run again if it sets a lifetime, or if the virtual IP has disappeared")
{
    auto config = command_vip_config();
    SECTION("the command sets a lifetime")
    {
        config.up_command = "up $_LFT_$";
        simulated_vip_host node{config};
        node.start();
        node.lease();
        CHECK(node.take_requested_actions() == texts{"up 3"});
        node.finish_command("up");
        node.finish_command("arping");
        node.take_requested_actions();
        node.lead(1500ms);
        CHECK(std::ranges::count(node.take_requested_actions(), "up 3") == 0);
        node.lead(1s);
        CHECK(std::ranges::count(node.take_requested_actions(), "up 3") == 1);
    }
    SECTION("the virtual IP has disappeared")
    {
        simulated_vip_host node{config};
        node.start();
        node.lease();
        node.finish_command("up");
        node.lead(10s);
        CHECK(std::ranges::count(node.take_requested_actions(), "up") == 1);
        node.address_until = node.now;
        node.lead(3s);
        CHECK(node.take_requested_actions() == texts{"up"});
    }
}

TEST_CASE("A virtual IP that is already present is used, although if_up_cmd fails")
{
    simulated_vip_host node{command_vip_config()};
    node.start();
    node.address_until = clock::time_point::max();
    node.lease();
    node.finish_command("up", "exit code 2");
    CHECK(node.plan.at() == address_step::holding);
}

TEST_CASE("A virtual IP that is on no interface must answer a ping")
{
    simulated_vip_host node{command_vip_config()};
    node.is_in_cloud = true;
    node.start();
    node.lease();
    node.finish_command("up");
    SECTION("the ping succeeds")
    {
        node.finish_command("ask");
        CHECK(node.logs("successfully acquired the delegate IP:\"10.0.0.100\""));
        node.lead(10s);
        CHECK(node.log().empty());
        return;
    }
    for (int i = 0; i < 3; ++i) {
        node.finish_command("ask", "exit code 1");
        node.lead(1s);
    }
    CHECK(node.commands.size() == 1);  // only arping is still running
    CHECK(node.plan.failure() == "the virtual IP does not respond");
    CHECK(node.logs("failed to acquire the delegate IP address"));
}

TEST_CASE("The removal of the virtual IP is attempted five times")
{
    simulated_vip_host node{command_vip_config()};
    node.start();
    node.lease();
    node.finish_command("up");
    node.give_up();
    for (int i = 0; i < 5; ++i) {
        node.finish_command("down", "exit code 1");
        node.advance_to(node.now + 1s);
    }
    CHECK(node.commands.size() == 1);  // only arping is still running
    CHECK(node.plan.is_released());
    CHECK(node.logs("failed to release the delegate IP:\"10.0.0.100\""));
}

TEST_CASE(
    "A virtual IP left by an earlier run is removed at startup if it has the configured label")
{
    simulated_vip_host node{netlink_vip_config()};
    node.address_until = clock::time_point::max();
    SECTION("it has the configured label")
    {
        node.start();
        CHECK(node.take_requested_actions() == texts{"remove"});
        CHECK_FALSE(node.has_address());
    }
    SECTION("it has another label")
    {
        node.label = "eth0";
        node.start();
        CHECK(node.take_requested_actions().empty());
        CHECK(node.logs("virtual IP is present on this host, which is not the leader"));
    }
    SECTION("another process holds it with a lifetime")
    {
        node.address_until = node.now + 3s;
        node.start();
        CHECK(node.take_requested_actions().empty());
        CHECK(node.log().empty());
    }
}

TEST_CASE("Without delegate_ip only the commands of the escalation run")
{
    simulated_vip_host node{
        {.text = "", .escalation_command = "escalate", .de_escalation_command = "resign"}};
    node.start();
    node.lease();
    node.finish_command("escalate");
    CHECK(node.plan.is_escalated());
    node.give_up();
    node.finish_command("resign");
    CHECK(node.take_requested_actions() == texts{"escalate", "resign"});
    CHECK(node.plan.is_released());
}

TEST_CASE("A reload changes the commands of the escalation")
{
    simulated_vip_host node{
        {.text = "", .escalation_command = "old", .de_escalation_command = "old"}};
    node.start();
    node.plan.reconfigure({.text = "",
                           .clears_cache = true,
                           .escalation_command = "escalate",
                           .de_escalation_command = "resign"});
    node.lease();
    node.finish_command("escalate");
    node.give_up();
    CHECK(node.take_requested_actions() == texts{"clear cache", "escalate", "resign"});
}

TEST_CASE("The virtual IP ends with its lease under any schedule of commands and leases")
{
    for (unsigned seed = 1; seed <= 400; ++seed) {
        INFO("seed " << seed);
        std::mt19937 random{seed};
        const auto chance = [&random](unsigned percent) { return random() % 100 < percent; };
        const bool is_native = seed % 2 == 0;
        simulated_vip_host node{is_native ? netlink_vip_config() : command_vip_config()};
        const auto end_commands = [&node] {
            while (!node.commands.empty()) node.finish_command(node.commands.front().text);
        };
        node.start();
        for (int i = 0; i < 300; ++i) {
            if (chance(60)) node.lease();
            if (chance(3)) node.give_up();
            if (chance(20) && !node.commands.empty()) {
                const auto word = node.commands[random() % node.commands.size()].text;
                node.finish_command(word, word != "down" && chance(30) ? "exit code 1" : "");
            }
            node.change_result = {.is_done = !chance(10), .cause = "refused"};
            if (chance(2)) node.now += std::chrono::seconds{random() % 100};
            node.advance_to(node.now + std::chrono::milliseconds{random() % 1000});
            if (is_native) REQUIRE(node.address_until <= node.lease_until);
            REQUIRE(node.commands.size() <= 6);
        }
        node.change_result = {.is_done = true};
        node.give_up();
        end_commands();
        node.advance_to(node.now + 10s);
        end_commands();
        CHECK(node.plan.is_released());
        CHECK_FALSE(node.has_address());
    }
}
