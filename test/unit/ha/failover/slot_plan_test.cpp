#include "ha/failover/slot_plan.hpp"

#include "ha/failover/standby_slots.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii;
using namespace pgtorii::ha;

namespace {

/// Node 0 is the primary. Nodes 1 and 2 stream from it with the slots s1 and s2.
struct slot_cluster {
    using enum slot_change::kind;
    using changes = std::vector<slot_change>;
    static constexpr std::uint64_t gigabyte = std::uint64_t{1} << 30;
    static constexpr std::uint64_t end = 10 * gigabyte;
    static constexpr std::uint64_t redo = end - 1000;

    cluster_record record;
    cluster_evidence seen;
    failover_config rules;
    slot_surveys surveys;

    slot_cluster()
    {
        rules.is_managed = rules.auto_promote = true;
        record.primary = 0;
        for (int id = 0; id < 3; ++id) {
            auto& server = seen.servers.emplace_back();
            server.config.id = server.config.port = id;
            server.config.is_configured = server.answers = server.facts.may_alter_system = true;
            server.facts.in_recovery = server.facts.is_receiving = id > 0;
            record.edit(id).history = node_history::current;
            surveys[id] = {.in_recovery = id > 0,
                           .lsn = end,
                           .redo_lsn = redo,
                           .primary_slot_name = id > 0 ? "s" + std::to_string(id) : "",
                           .slot_count_max = 10};
        }
        surveys[0].slots = {{.name = "s1", .restart_lsn = end, .is_active = true},
                            {.name = "s2", .restart_lsn = end - 10, .is_active = true}};
        surveys[1].slots = {{"pgtorii_node0", redo}, {"s2", end - 10}};
        REQUIRE(plan(1).empty());
    }
    changes plan(int node)
    {
        learn_slot_names(record, seen, surveys);
        return plan_slots(record, seen, rules, surveys, node);
    }
    slot_row& original() { return surveys[0].slots[1]; }
    slot_row& copy() { return surveys[1].slots[1]; }
    void stop_node_2(std::uint64_t at)
    {
        surveys.erase(2);
        seen.servers[2].answers = original().is_active = false;
        original().restart_lsn = copy().restart_lsn = at;
    }
    void promote_node_1()
    {
        surveys.erase(0);
        record.primary = 1;
        record.previous_primary = 0;
        record.edit(0).state = node_state::former_primary;
        record.edit(0).needs_repointing = record.edit(2).needs_repointing = true;
        seen.servers[0].answers = seen.servers[1].facts.in_recovery = false;
        surveys[1].in_recovery = false;
    }
    /// Applies any planned change to node 1's synchronized_standby_slots, and returns the value.
    std::string adapted_standby_slots()
    {
        auto& setting = surveys[1].standby_slots;
        if (const auto change = adapt_standby_slots(record, seen, surveys[1]))
            setting = {change->value.value_or(setting.file_value), change->note, setting.file_value,
                       change->value.has_value()};
        CHECK(!adapt_standby_slots(record, seen, surveys[1]));
        return setting.value;
    }
};

}  // namespace

TEST_CASE_METHOD(slot_cluster, "Slots: a standby gets copies within its max_replication_slots")
{
    CHECK(plan(2) == changes{{create, "pgtorii_node0", redo}, {create, "s1", end}});
    surveys[2].slot_count_max = 3;
    CHECK(plan(2).size() == 1);
    SECTION("a failover slot needs the room")
    {
        surveys[0].slots.push_back({.name = "cdc", .is_logical = true, .is_failover = true});
    }
    SECTION("a script creates the slots")
    {
        rules.follow_primary_command = "follow";
    }
    SECTION("copies are off")
    {
        rules.synchronizes_slots = false;
    }
    CHECK(plan(2).empty());
}

TEST_CASE_METHOD(slot_cluster, "Slots: a copy follows the primary's slot")
{
    original().restart_lsn = end + 10;
    CHECK(plan(1) == changes{{advance, "s2", end}});
    copy().is_invalid = true;
    CHECK(plan(1) == changes{{replace, "s2", end}});
    original() = {.name = "s2", .is_invalid = true};
    CHECK(plan(1) == changes{{drop, "s2"}});
    CHECK(plan(0) == changes{{replace, "s2"}});
    stop_node_2(0);
    CHECK(plan(0).empty());
}

TEST_CASE_METHOD(slot_cluster, "Slots: the copy for an absent standby retains limited WAL")
{
    stop_node_2(gigabyte);
    CHECK(plan(0).empty());
    SECTION("on a standby") {}
    SECTION("while the primary is unreachable")
    {
        surveys.erase(0);
    }
    SECTION("after a promotion")
    {
        promote_node_1();
    }
    CHECK(plan(1) == changes{{advance, "s2", end - gigabyte}});
    surveys[1].max_wal_bytes = 4 * gigabyte;
    CHECK(plan(1) == changes{{advance, "s2", end - 4 * gigabyte}});
    surveys[1].limits_slots = true;
    CHECK(plan(1).empty());
}

TEST_CASE_METHOD(slot_cluster, "Slots: a copy that its standby has used retains WAL without limit")
{
    stop_node_2(gigabyte);
    promote_node_1();
    for (const bool is_active : {true, false}) {
        copy().is_active = is_active;
        CHECK(plan(1).empty());
    }
}

TEST_CASE_METHOD(slot_cluster,
                 "Slots: an invalid copy is not dropped while its standby is repointed")
{
    promote_node_1();
    copy().is_invalid = true;
    CHECK(plan(1).empty());
    seen.servers[2].answers = false;
    CHECK(plan(1) == changes{{drop, "s2"}});
}

TEST_CASE_METHOD(slot_cluster, "Slots: xmin is cleared unless that costs an absent standby its WAL")
{
    copy().has_xmin = true;
    CHECK(plan(1) == changes{{replace, "s2", end - 10}});
    stop_node_2(redo - 1);
    CHECK(plan(1).empty());
    stop_node_2(gigabyte);
    CHECK(plan(1) == changes{{replace, "s2", redo}});
}

TEST_CASE_METHOD(slot_cluster,
                 "Slots: the slots of cascaded standbys and other clients are left alone")
{
    seen.servers[2].facts.sender_port = 1;
    surveys[1].slots.push_back({"backup", 1});
    surveys[1].slots.push_back({"s1", 1});
    copy().is_active = true;
    CHECK(plan(1).empty());
    stop_node_2(1);
    copy().is_active = false;
    CHECK(plan(1).empty());
}

TEST_CASE_METHOD(slot_cluster, "Slots: the slot reserved for the primary gets an unused name")
{
    const std::string name = GENERATE("s0", "s2", "backup");
    surveys[0].primary_slot_name = name;
    surveys[0].slots.push_back({"backup", 1});
    surveys[0].slots.push_back({"s0"});
    plan(1);
    CHECK(record.node(0).slot_name == (name == "s0" ? name : "pgtorii_node0"));
    CHECK(is_kept_copy(record, seen, rules, {1, -1, "pgtorii_node0"}) == (name != "s0"));
}

TEST_CASE_METHOD(slot_cluster, "Slots: a logical slot is dropped only if the primary has it")
{
    const auto own = slot_rows_from("cdc|0/10|logical|f|f|f|7|true|false").at(0);
    auto& left = surveys[1].slots.emplace_back(own);
    CHECK(plan(1).empty());
    auto& successor = surveys[0].slots.emplace_back(own);
    CHECK(plan(1) == changes{{drop_logical, "cdc"}});
    for (bool* each : {&left.is_failover, &left.is_synced, &left.is_active, &successor.is_invalid,
                       &successor.is_failover}) {
        *each = !*each;
        CHECK(plan(1).empty());
        *each = !*each;
    }
}

TEST_CASE("Slots: only a valid, persistent, synchronized slot survives a switchover")
{
    const auto lost_with = [](const char* standby) {
        return unsynchronized_slots(
            slot_rows_from("a|0/1|logical|t|f|f|7|true|false,b||logical|f|f|t|7|true|false,"
                           "c|0/1|logical|t|f|f|7||"),
            slot_rows_from(standby));
    };
    CHECK(lost_with("a|0/1|logical|f|f|f|7|true|true").empty());
    for (const auto* each : {"", "a|0/1|logical|f|t|f|7|true|true", "a||logical|f|f|t|7|true|true",
                             "a|0/1|logical|f|f|f|7|true|false"})
        CHECK(lost_with(each) == std::vector<std::string>{"a"});
    CHECK(!slot_survey_from(""));
}

TEST_CASE_METHOD(slot_cluster, "Slots: synchronized_standby_slots is adapted and restored")
{
    const bool is_from_auto = GENERATE(false, true);
    std::string configured = "S1, \"s2\"";
    auto& setting = surveys[1].standby_slots;
    setting = {configured, "", is_from_auto ? "hidden" : configured, is_from_auto};
    CHECK(adapted_standby_slots() == configured);
    promote_node_1();
    CHECK(adapted_standby_slots() == "s2");
    surveys[1].slots[0].is_active = true;
    CHECK(adapted_standby_slots() == "s2,pgtorii_node0");
    record.edit(0).state = node_state::serving;
    record.edit(0).needs_repointing = surveys[1].slots[0].is_active = false;
    CHECK(adapted_standby_slots() == "s2,pgtorii_node0");
    if (GENERATE(false, true)) {  // the administrator changes the setting
        (is_from_auto ? setting.value : setting.file_value) = configured = "s2,other";
        CHECK(adapted_standby_slots() == configured);
        CHECK(missing_standby_slots(record, surveys[1]) == std::vector<std::string>{"other"});
    }
    surveys[1].in_recovery = true;
    CHECK(adapted_standby_slots() == configured);
    CHECK(setting.is_from_auto == is_from_auto);
    CHECK(setting.note.empty());
}
