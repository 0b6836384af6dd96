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
struct host {
    explicit host(address_config config) : plan(std::move(config)) {}

    void start()
    {
        plan.start(now);
        obey();
    }
    void lease(clock::duration length = 4600ms)
    {
        lease_until = now + length;
        plan.on_lease(lease_until, now);
        obey();
    }
    void give_up()
    {
        plan.give_up(now);
        obey();
    }
    /// Time goes on with a lease that is renewed twice a second.
    void lead(clock::duration time)
    {
        const auto until = now + time;
        for (lease(); now < until; lease()) pass_to(now + 500ms);
    }
    /// Time goes on, and the plan wakes when it wants to.
    void pass_to(clock::time_point until)
    {
        while (plan.wake_at() <= until) {
            now = std::max(now, plan.wake_at());
            plan.step(now);
            obey();
        }
        now = until;
    }
    /// Ends the oldest command that runs and has this word.
    void ends(const std::string& word, const std::string& cause = {})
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
        obey();
    }
    bool has_address() const { return now < address_until; }

    /// What was ordered since the last call.
    texts orders() { return std::exchange(ordered, {}); }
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
    bool is_in_cloud = false;                  // the address leads here, but no interface has it
    address_result refusal{.is_done = true};   // of `set`, `remove`
    address_result deafness{.is_done = true};  // of `announce`
    std::vector<address_order> commands;
    texts ordered;
    texts logged;

private:
    void obey()
    {
        for (auto orders = plan.take_orders(); !orders.empty(); orders = plan.take_orders())
            for (const auto& each : orders) carry_out(each);
        for (const auto& each : plan.take_log()) logged.push_back(each.message);
    }

    void carry_out(const address_order& what)
    {
        address_result how{.is_done = true};
        switch (what.what) {
        case kind::clear_cache: ordered.emplace_back("clear cache"); break;
        case kind::command:
            ordered.push_back(what.text);
            commands.push_back(what);
            return;
        case kind::set:
            ordered.push_back(fmt::format("set {}", what.lifetime.count()));
            how = refusal;
            how.is_there = has_address();
            if (how.is_done) address_until = now + what.lifetime;
            break;
        case kind::remove:
            ordered.emplace_back("remove");
            how = refusal;
            if (how.is_done) address_until = std::min(address_until, now);
            break;
        case kind::announce:
            ordered.emplace_back("announce");
            how = deafness;
            break;
        case kind::look:
            how.is_there = has_address();
            how.is_permanent = address_until == clock::time_point::max();
            how.label = label;
            break;
        }
        plan.on_result(what.id, how, now);
    }
};

address_config native()
{
    return {.text = "10.0.0.100",
            .address = config::ip_address::parse("10.0.0.100"),
            .place = interface_place{.device = "eth0", .prefix_bits = 24, .label = "eth0:0"},
            .up_command = "up",
            .down_command = "down",
            .announce_command = "arping",
            .is_arping = true,
            .test_command = "ask",
            .clears_cache = true,
            .escalation_command = "escalate",
            .de_escalation_command = "resign"};
}

address_config by_command()
{
    auto config = native();
    config.place.reset();
    config.clears_cache = false;
    config.escalation_command.clear();
    config.de_escalation_command.clear();
    return config;
}

}  // namespace

TEST_CASE("A new leader clears the cache, runs its command, and then has the address")
{
    host here{native()};
    here.start();
    here.pass_to(here.now + 60s);
    CHECK(here.orders().empty());

    here.lease();
    CHECK(here.orders() == texts{"clear cache", "escalate"});
    CHECK(here.plan.at() == address_step::escalating);
    here.lead(2s);
    CHECK(here.orders().empty());
    here.ends("escalate");
    CHECK(here.orders() == texts{"set 4", "announce"});
    CHECK(here.plan.is_escalated());
    CHECK(here.log() == texts{"watchdog: escalation started",
                              "clearing all the query cache on shared memory",
                              "watchdog escalation successful",
                              "successfully acquired the delegate IP:\"10.0.0.100\""});
}

TEST_CASE("The address is renewed with the lease, and announced for ten seconds")
{
    auto config = native();
    config.escalation_command.clear();
    host here{config};
    here.start();
    here.lead(30s);
    const auto orders = here.orders();
    CHECK(std::ranges::count(orders, "announce") == 11);
    CHECK(std::ranges::count(orders, "set 4") == 31);
    CHECK(here.has_address());
}

TEST_CASE("An address that a short lease allows for one second at a time is always there")
{
    auto config = native();
    config.escalation_command.clear();
    host here{config};
    here.start();
    here.lease(1640ms);
    for (int i = 0; i < 20; ++i) {
        here.pass_to(here.now + 400ms);
        CHECK(here.has_address());
        here.lease(1640ms);
        CHECK(here.address_until < here.lease_until);
    }
    CHECK(std::ranges::count(here.orders(), "set 1") == 21);
}

TEST_CASE("A leader that gives up removes the address first")
{
    host here{native()};
    here.start();
    here.lease();
    here.ends("escalate");
    here.orders();
    here.log();
    here.give_up();
    CHECK(here.orders() == texts{"remove", "resign"});
    CHECK_FALSE(here.plan.is_at_rest());
    here.ends("resign");
    CHECK(here.plan.is_at_rest());
    CHECK(here.log() == texts{"watchdog: de-escalation started",
                              "successfully released the delegate IP:\"10.0.0.100\"",
                              "watchdog de-escalation successful"});
}

TEST_CASE("A lease that is not renewed is given up before its end")
{
    host here{native()};
    here.start();
    here.lease();
    here.ends("escalate");
    here.orders();
    here.pass_to(here.lease_until - 601ms);
    CHECK(std::ranges::count(here.orders(), "remove") == 0);
    here.pass_to(here.lease_until - 600ms);
    CHECK(here.orders() == texts{"remove", "resign"});

    SECTION("and a lease that comes back is a new escalation")
    {
        here.lease();
        CHECK(here.orders().empty());
        here.ends("resign");
        CHECK(here.orders() == texts{"clear cache", "escalate"});
    }
    SECTION("and a de-escalation that hangs delays a new one for five seconds")
    {
        here.lead(4s);
        CHECK(here.orders().empty());
        here.lead(2s);
        CHECK(here.orders() == texts{"clear cache", "escalate"});
    }
}

TEST_CASE("A process that was stopped beyond its lease gives up at once")
{
    host here{native()};
    here.start();
    here.lease();
    here.ends("escalate");
    here.orders();
    here.log();
    here.now += 1min;
    CHECK_FALSE(here.has_address());
    here.pass_to(here.now);
    CHECK(here.orders() == texts{"remove", "resign"});
    CHECK(here.logs("leader lease expired 55400 ms before this process noticed"));
}

TEST_CASE("A lease that is over when it is told is none")
{
    host here{native()};
    here.start();
    here.plan.on_lease(here.now - 1s, here.now);
    here.lease(500ms);
    CHECK(here.plan.at() == address_step::resting);
    CHECK(here.orders().empty());
}

TEST_CASE("An escalation goes on without a command that hangs")
{
    host here{native()};
    here.start();
    here.lead(4500ms);
    CHECK(here.orders() == texts{"clear cache", "escalate"});
    here.lead(1s);
    CHECK(here.has_address());
    CHECK(here.logs("wd_escalation_command has not finished yet"));
    here.ends("escalate", "timed out");
    CHECK(here.logs("watchdog escalation command exit abnormally"));
}

TEST_CASE("A de-escalation waits for the command of the escalation, but not for ever")
{
    host here{native()};
    here.start();
    here.lease();
    here.orders();
    here.give_up();
    CHECK(here.orders().empty());
    SECTION("it ends")
    {
        here.ends("escalate", "exit code 3");
        CHECK(here.orders() == texts{"resign"});
        CHECK(here.logs("watchdog escalation command failed with exit status: 3"));
    }
    SECTION("it hangs")
    {
        here.pass_to(here.now + 5s);
        CHECK(here.orders() == texts{"resign"});
    }
}

TEST_CASE("An address that can't be added is tried again, and the log hears of it once")
{
    auto config = native();
    config.escalation_command.clear();
    host here{config};
    here.refusal = {.is_done = false, .cause = "No such device"};
    here.start();
    here.lead(10s);
    const auto tries = here.orders();
    CHECK(std::ranges::count(tries, "set 4") + std::ranges::count(tries, "set 3") == 11);
    CHECK(here.plan.failure() == "No such device");
    CHECK(here.log() == texts{"watchdog: escalation started",
                              "clearing all the query cache on shared memory",
                              "watchdog escalation failed to acquire delegate IP"});
    here.refusal = {.is_done = true};
    here.lead(2s);
    CHECK(here.has_address());
    CHECK(here.plan.failure().empty());
}

TEST_CASE("An address that others have removed comes back, and is announced again")
{
    auto config = native();
    config.escalation_command.clear();
    host here{config};
    here.start();
    here.lead(20s);
    here.orders();
    here.address_until = here.now;
    here.lead(2s);
    CHECK(here.has_address());
    CHECK(std::ranges::count(here.orders(), "announce") >= 1);
    CHECK(here.logs("virtual IP has disappeared, adding it again"));
}

TEST_CASE("Without the capability for it, the commands add and remove the address")
{
    auto config = native();
    config.escalation_command.clear();
    config.de_escalation_command.clear();
    host here{config};
    here.refusal = {.is_done = false, .cause = "Operation not permitted", .is_forbidden = true};
    here.start();
    here.lease();
    CHECK(here.orders() == texts{"clear cache", "set 4", "up"});
    here.ends("up");
    CHECK(here.orders() == texts{"arping"});
    CHECK(here.logs("successfully acquired the delegate IP:\"10.0.0.100\""));
    here.give_up();
    CHECK(here.orders() == texts{"down"});
    here.ends("down");
    CHECK(here.plan.is_at_rest());
}

TEST_CASE("Without the right to send ARP, arping does it")
{
    auto config = native();
    config.escalation_command.clear();
    host here{config};
    here.deafness = {.is_done = false, .cause = "Operation not permitted", .is_forbidden = true};
    here.start();
    here.lease();
    CHECK(here.orders() == texts{"clear cache", "set 4", "announce", "arping"});
    CHECK(here.has_address());
}

TEST_CASE("An arping_cmd that is not arping runs once, beside our own announcements")
{
    auto config = native();
    config.escalation_command.clear();
    config.announce_command = "tell_router";
    config.is_arping = false;
    host here{config};
    here.start();
    here.lead(15s);
    const auto orders = here.orders();
    CHECK(std::ranges::count(orders, "tell_router") == 1);
    CHECK(std::ranges::count(orders, "announce") == 11);
}

TEST_CASE("An address that a command adds too late is removed again")
{
    host here{by_command()};
    here.start();
    here.lease();
    CHECK(here.orders() == texts{"up"});
    here.give_up();
    CHECK(here.orders() == texts{"down"});
    SECTION("the command ends after that of the removal")
    {
        here.ends("down");
        here.ends("up");
        CHECK(here.orders() == texts{"down"});
    }
    SECTION("the command ends before that of the removal")
    {
        here.ends("up");
        CHECK(here.orders().empty());
        here.ends("down");
        CHECK(here.orders() == texts{"down"});
    }
    here.ends("down");
    CHECK_FALSE(here.has_address());
    CHECK(here.plan.is_at_rest());
}

TEST_CASE("A new leader waits until the address is removed before it is added")
{
    host here{by_command()};
    here.start();
    here.lease();
    here.ends("up");
    here.give_up();
    here.orders();
    here.pass_to(here.now + 10s);
    here.lease();
    CHECK(here.plan.at() == address_step::raising);
    CHECK(here.orders().empty());
    here.ends("down");
    CHECK(here.orders() == texts{"up"});
}

TEST_CASE("An address that comes up while a late command removes it is added again")
{
    host here{by_command()};
    here.start();
    here.lease();
    here.give_up();
    here.pass_to(here.now + 10s);
    here.lease();
    CHECK(here.orders() == texts{"up", "down"});
    here.ends("up");
    CHECK(here.plan.at() == address_step::raising);
    here.ends("down");
    CHECK(here.orders() == texts{"up"});
}

TEST_CASE("if_up_cmd is run again when it sets a lifetime, or when the address is gone")
{
    auto config = by_command();
    SECTION("a lifetime")
    {
        config.up_command = "up $_LFT_$";
        host here{config};
        here.start();
        here.lease();
        CHECK(here.orders() == texts{"up 3"});
        here.ends("up");
        here.ends("arping");
        here.orders();
        here.lead(1500ms);
        CHECK(std::ranges::count(here.orders(), "up 3") == 0);
        here.lead(1s);
        CHECK(std::ranges::count(here.orders(), "up 3") == 1);
    }
    SECTION("gone")
    {
        host here{config};
        here.start();
        here.lease();
        here.ends("up");
        here.lead(10s);
        CHECK(std::ranges::count(here.orders(), "up") == 1);
        here.address_until = here.now;
        here.lead(3s);
        CHECK(here.orders() == texts{"up"});
    }
}

TEST_CASE("An address that is there already is taken, although if_up_cmd fails")
{
    host here{by_command()};
    here.start();
    here.address_until = clock::time_point::max();
    here.lease();
    here.ends("up", "exit code 2");
    CHECK(here.plan.at() == address_step::holding);
}

TEST_CASE("An address that no interface has must answer a ping")
{
    host here{by_command()};
    here.is_in_cloud = true;
    here.start();
    here.lease();
    here.ends("up");
    SECTION("it does")
    {
        here.ends("ask");
        CHECK(here.logs("successfully acquired the delegate IP:\"10.0.0.100\""));
        here.lead(10s);
        CHECK(here.log().empty());
        return;
    }
    for (int i = 0; i < 3; ++i) {
        here.ends("ask", "exit code 1");
        here.lead(1s);
    }
    CHECK(here.commands.size() == 1);  // arping
    CHECK(here.plan.failure() == "the virtual IP does not respond");
    CHECK(here.logs("failed to acquire the delegate IP address"));
}

TEST_CASE("A removal that fails is tried again, five times")
{
    host here{by_command()};
    here.start();
    here.lease();
    here.ends("up");
    here.give_up();
    for (int i = 0; i < 5; ++i) {
        here.ends("down", "exit code 1");
        here.pass_to(here.now + 1s);
    }
    CHECK(here.commands.size() == 1);  // arping
    CHECK(here.plan.is_at_rest());
    CHECK(here.logs("failed to release the delegate IP:\"10.0.0.100\""));
}

TEST_CASE("An address of an earlier run is removed at the start, if its label is ours")
{
    host here{native()};
    here.address_until = clock::time_point::max();
    SECTION("ours")
    {
        here.start();
        CHECK(here.orders() == texts{"remove"});
        CHECK_FALSE(here.has_address());
    }
    SECTION("the host's own")
    {
        here.label = "eth0";
        here.start();
        CHECK(here.orders().empty());
        CHECK(here.logs("virtual IP is present on this host, which is not the leader"));
    }
    SECTION("another process holds it with a lifetime")
    {
        here.address_until = here.now + 3s;
        here.start();
        CHECK(here.orders().empty());
        CHECK(here.log().empty());
    }
}

TEST_CASE("Without delegate_ip only the commands of the escalation run")
{
    host here{{.text = "", .escalation_command = "escalate", .de_escalation_command = "resign"}};
    here.start();
    here.lease();
    here.ends("escalate");
    CHECK(here.plan.is_escalated());
    here.give_up();
    here.ends("resign");
    CHECK(here.orders() == texts{"escalate", "resign"});
    CHECK(here.plan.is_at_rest());
}

TEST_CASE("A reload changes the commands of the escalation")
{
    host here{{.text = "", .escalation_command = "old", .de_escalation_command = "old"}};
    here.start();
    here.plan.reconfigure({.text = "",
                           .clears_cache = true,
                           .escalation_command = "escalate",
                           .de_escalation_command = "resign"});
    here.lease();
    here.ends("escalate");
    here.give_up();
    CHECK(here.orders() == texts{"clear cache", "escalate", "resign"});
}

TEST_CASE("However commands and leases go, the address ends with its lease")
{
    for (unsigned seed = 1; seed <= 400; ++seed) {
        INFO("seed " << seed);
        std::mt19937 random{seed};
        const auto chance = [&random](unsigned percent) { return random() % 100 < percent; };
        const bool is_native = seed % 2 == 0;
        host here{is_native ? native() : by_command()};
        const auto end_commands = [&here] {
            while (!here.commands.empty()) here.ends(here.commands.front().text);
        };
        here.start();
        for (int i = 0; i < 300; ++i) {
            if (chance(60)) here.lease();
            if (chance(3)) here.give_up();
            if (chance(20) && !here.commands.empty()) {
                const auto word = here.commands[random() % here.commands.size()].text;
                here.ends(word, word != "down" && chance(30) ? "exit code 1" : "");
            }
            here.refusal = {.is_done = !chance(10), .cause = "refused"};
            if (chance(2)) here.now += std::chrono::seconds{random() % 100};
            here.pass_to(here.now + std::chrono::milliseconds{random() % 1000});
            if (is_native) REQUIRE(here.address_until <= here.lease_until);
            REQUIRE(here.commands.size() <= 6);
        }
        here.refusal = {.is_done = true};
        here.give_up();
        end_commands();
        here.pass_to(here.now + 10s);
        end_commands();
        CHECK(here.plan.is_at_rest());
        CHECK_FALSE(here.has_address());
    }
}
