#include "ha/consensus/agreed_record.hpp"
#include "ha/consensus/consensus_file.hpp"
#include "ha/record/record_text.hpp"
#include "ha/record/record_transition.hpp"
#include "ha/record/standby_names.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii::ha;

namespace {

/// Returns a record in which no field has its default value, so that a lost field is noticed.
cluster_record full_record()
{
    const failover_record event{1,
                                "failover",
                                0,
                                1,
                                std::chrono::system_clock::time_point{std::chrono::hours{9}},
                                {{"closing", std::chrono::milliseconds{3}}},
                                "done",
                                "two\nlines \"\xe4\"",
                                "a detail",
                                "a hint",
                                4,
                                true,
                                5};
    return {
        1,
        2,
        3,
        0,
        true,
        "db 0(5432)",
        ~0ULL,
        4,
        5,
        6,
        7,
        1,
        {"ANY 1 (*)", 1, {{"far away", 8}}, 9, true, 15, true, true, 16},
        {{node_state::false_primary, node_history::diverged, sync_role::member, "name", true, true,
          true, "db0:5432", true}},
        {plan_step::promoting, true, 2, "11.5", {-1, 2}, "a loss", 5, true, 14, true, "ANY 1 (a)"},
        true,
        {{1, 2, "db0", 5432}},
        {event},
        5,
        12,
        "13.5",
        true,
        true,
        {{1, 2, "slot"}}};
}

}  // namespace

TEST_CASE("A cluster record is read back unchanged from the state file and from a message")
{
    const auto record = full_record();
    const persistent_state memory{.state = with_record({}, record)};
    const auto file = text_of(memory);
    CHECK(file.starts_with("version 3\n"));
    CHECK(read_persistent_state(file) == memory);
    const auto message = text_of(memory.state);
    std::string_view rest = message;
    CHECK(record_of(take_agreed_state(rest).value()) == record);
    CHECK(memory.state.memory == basic_record{3, 0, 2});
    CHECK(is_promoting(memory.state));
}

TEST_CASE("A cluster record that is shortened to fit keeps all safety-critical data")
{
    auto record = full_record();
    record.nodes.resize(128, record.nodes.front());
    record.sync.externals.resize(32, {std::string(63, 'x'), ~0ULL});
    record.sync.setting = record.events.front().detail = std::string(60'000, 'x');
    record.slots.resize(128, {1, 2, std::string(63, 'x')});
    record.moved.resize(128, record.moved.front());
    const auto read = record_of(with_record({}, record));
    CHECK(read.nodes.at(127).state == node_state::false_primary);
    CHECK(read.sync.externals.size() == 32);
    CHECK(read.plan.candidate == 2);
    CHECK((read.is_paused && read.nodes.at(0).has_standby_signal));
}

TEST_CASE("A malformed cluster record is refused")
{
    for (const auto* text :
         {"", "[]", "{", R"({"primary":128})", R"({"primary":-2})", R"({"lsn":-1})",
          R"({"plan":{"step":10}})", R"({"nodes":[{"state":6}]})", R"({"nodes":7})",
          R"({"plan":{"commands":[128]}})"})
        CHECK_FALSE(read_cluster_record(text));
    CHECK(read_cluster_record(R"({"primary":1,"later":true})").value().primary == 1);
}

TEST_CASE("A state file of release 0.2.0 is read completely")
{
    const auto* const file =
        R"x(version 3)x"
        "\n"
        R"x(memory 1)x"
        "\n"
        R"x(self -1)x"
        "\n"
        R"x(majority 0)x"
        "\n"
        R"x(settled 1)x"
        "\n"
        R"x(term 0)x"
        "\n"
        R"x(vote -1)x"
        "\n"
        R"x(state 0 1)x"
        "\n"
        R"x(cluster 0)x"
        "\n"
        R"x(epoch 1)x"
        "\n"
        R"x(primary 1)x"
        "\n"
        R"x(candidate -1)x"
        "\n"
        R"x(system 0)x"
        "\n"
        R"x(timeline 0)x"
        "\n"
        R"x(switched 0)x"
        "\n"
        R"x(closed 0)x"
        "\n"
        R"x(server 0 0 -1)x"
        "\n"
        R"x(server 0 0 -1)x"
        "\n"
        R"x(server 1 1 -1)x"
        "\n"
        R"x(plan 0 1 )x"
        "\n"
        R"x(record {"serial":17,"epoch":1,"primary":1,"history":true,"address":"127.0.0.1(20)x"
        R"x(301)","system":7725651539835207611,"timeline":2,"fork":22115896,"lsn":22116224,")x"
        R"x(previous":0,"sync":{"setting":"ANY 1 (primary, standby1, standby2)","count":1,"c)x"
        R"x(onfirmed":22116224},"nodes":[{"state":4,"history":3,"sync":2,"gone":22115944,"mo)x"
        R"x(ve":true,"identity":"127.0.0.1:30912"},{"history":1,"identity":"127.0.0.1:20301")x"
        R"x(},{"state":2,"history":1,"sync":1,"identity":"127.0.0.1:23552"}],"events":[{"num)x"
        R"x(ber":1,"epoch":1,"kind":"failover","node":0,"new_primary":1,"started":1798787109)x"
        R"x(395471119,"phases":[{"name":"closing","ms":23},{"name":"choosing","ms":47},{"nam)x"
        R"x(e":"fencing"},{"name":"promoting","ms":99}],"outcome":"done","cause":"Connection)x"
        R"x( refused","detail":"0 bytes of WAL are known to be lost. No synchronous commit i)x"
        R"x(s lost."},{"number":2,"kind":"standby detached","node":2,"started":1798787113212)x"
        R"x(277936,"outcome":"done","cause":"An administrator has detached it."},{"number":3)x"
        R"x(,"kind":"pause","started":1798787113275646741,"outcome":"in progress","cause":"A)x"
        R"x(n administrator has paused automatic failover.","detail":"No standby is promoted)x"
        R"x( automatically.","hint":"Run pcp_resume_failover to resume it."}],"event_count":)x"
        R"x(3,"replicated":22116224,"start":"1798787107.049532","paused":true,"created_slots)x"
        R"x(":[{"node":1,"standby":2,"name":"standby2"}]})x"
        "\n"
        R"x(checksum d413c7cb)x"
        "\n";
    auto state = read_persistent_state(file).state;
    const auto record = record_of(state);
    REQUIRE((record.primary == 1 && record.is_paused && record.slots.size() == 1));
    // In the old file, node 0 was down and had stopped counting as a synchronous standby. It is now
    // read as one that counts.
    auto expected = take_record_text(state.plan);
    const auto left = expected.find(R"("sync":2,"gone":)");
    expected.replace(left, expected.find_first_of(",}", expected.find("gone", left)) - left,
                     R"("sync":1)");
    CHECK(text_of(record) == expected);
}

TEST_CASE("Changes of the cluster record that break an invariant are illegal")
{
    const cluster_record before{.epoch = 1,
                                .primary = 0,
                                .has_history = true,
                                .timeline = 2,
                                .sync = {.count = 1, .confirmed_lsn = 9, .is_owned = true},
                                .nodes = {{}, {.sync = sync_role::member}}};
    const auto allows = [&](auto change) {
        auto after = before;
        change(after);
        return is_legal_transition(before, after);
    };
    CHECK(allows([](auto& next) { next.sync.count = 0; }));
    CHECK(allows([](auto& next) { next = {.epoch = 2, .primary = 1, .has_history = true}; }));
    CHECK_FALSE(allows([](auto& next) { next.epoch = 0; }));
    CHECK_FALSE(allows([](auto& next) { next.primary = 1; }));
    CHECK_FALSE(allows([](auto& next) { next.timeline = 1; }));
    CHECK_FALSE(allows([](auto& next) { next.plan = {plan_step::promoting, false, 1}; }));
    CHECK_FALSE(allows([](auto& next) { next.sync.confirmed_lsn = 8; }));
    CHECK_FALSE(allows([](auto& next) { next.sync.count = 2; }));
    CHECK_FALSE(allows([](auto& next) { next.nodes[1].sync = sync_role::none; }));
}

TEST_CASE("synchronous_standby_names is parsed as PostgreSQL does")
{
    const auto check = [](const char* text, int count, const std::vector<std::string>& names) {
        INFO(text);
        CHECK(parse_standby_names(text).count == count);
        CHECK(parse_standby_names(text).names == names);
    };
    check("", 0, {});
    check(" ", 0, {});
    check("*", 1, {"*"});
    check("Server2, 3", 1, {"server2", "3"});
    check("2(a,b)", 2, {"a", "b"});
    check("first 12 (a)", 12, {"a"});
    check(R"x(ANY 2 ("db-1, (x)", "a""b", *))x", 2, {"db-1, (x)", "a\"b", "*"});
    check(R"x("2 (a)")x", 1, {"2 (a)"});
    CHECK(parse_standby_names("\"Ab\"").matches("aB"));
    CHECK_FALSE(parse_standby_names("ab").matches("a"));
}
