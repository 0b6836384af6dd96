#include "core/session/request/read_history.hpp"

#include <catch2/catch.hpp>

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::core::read_history_test {

namespace {

using kind = routing::statement_kind;
using names = std::vector<std::string>;

struct history_fixture {
    void complete(kind what, const std::string& name = {}, bool chain = false)
    {
        routing::statement_facts facts;
        facts.kind = what;
        facts.name = name;
        facts.chain = chain;
        history.completed(facts);
    }

    read_history history;
};

struct part_fixture {
    /// Commits DDL of another transaction.
    void alter(std::string_view table)
    {
        altered_tables::change other;
        other.add(altered, table);
    }
    std::optional<std::string> altered_among(const names& used) const
    {
        return part.find_altered(used, altered, own);
    }

    altered_tables altered;
    altered_tables::change own;
    standby_part part;
};

}  // namespace

TEST_CASE_METHOD(history_fixture, "A replay defines the savepoints that are still open")
{
    const auto [what, name, expected] = GENERATE(table<kind, std::string, std::string>({
        {kind::rollback_to_savepoint, "b", R"(SAVEPOINT "a";SAVEPOINT "b";)"},
        {kind::release_savepoint, "b", R"(SAVEPOINT "a";)"},
        {kind::rollback_to_savepoint, "a", R"(SAVEPOINT "a";SAVEPOINT "b";SAVEPOINT "a";)"},
        {kind::release_savepoint, "a", R"(SAVEPOINT "a";SAVEPOINT "b";)"},
        {kind::commit, "", ""},
        {kind::rollback, "", ""},
    }));
    complete(kind::begin);
    for (const auto* const each : {"a", "b", "a", "c"}) complete(kind::savepoint, each);
    complete(what, name);
    CHECK(history.is_replayable());
    CHECK(history.savepoint_statements() == expected);
}

TEST_CASE_METHOD(history_fixture, "A savepoint that cannot be reproduced forbids a replay")
{
    complete(kind::begin);
    for (int i = 0; i < 63; ++i) complete(kind::savepoint, "a");
    SECTION("its name needs escaping")
    {
        complete(kind::savepoint, GENERATE("a\"b", "\xc3\xa9"));
    }
    SECTION("it is unknown")
    {
        complete(GENERATE(kind::release_savepoint, kind::rollback_to_savepoint), "b");
    }
    SECTION("it is the 65th")
    {
        complete(kind::savepoint, "a");
        REQUIRE(history.is_replayable());
        complete(kind::savepoint, "a");
    }
    CHECK_FALSE(history.is_replayable());
    history.begin_transaction();
    CHECK(history.is_replayable());
    CHECK(history.savepoint_statements().empty());
}

TEST_CASE_METHOD(history_fixture, "SET TRANSACTION is replayable only at the top level of a block")
{
    const auto [before, chain, is_replayable] = GENERATE(table<kind, bool, bool>({
        {kind::select, false, true},
        {kind::savepoint, false, false},
        {kind::commit, false, false},
        {kind::commit, true, true},
    }));
    complete(kind::begin);
    complete(before, "a", chain);
    complete(kind::set_transaction);
    CHECK(history.is_replayable() == is_replayable);
}

TEST_CASE_METHOD(history_fixture,
                 "An ordinary setting is replayable unless a savepoint precedes it")
{
    const auto [name, has_savepoint, is_replayable] = GENERATE(table<std::string, bool, bool>({
        {"work_mem", false, true},
        {"work_mem", true, false},
        {"", false, false},
        {"application_name", false, false},
        {"transaction_isolation", false, false},
        {"default_transaction_isolation", false, false},
    }));
    CAPTURE(name);
    if (has_savepoint) complete(kind::savepoint, "a");
    history.note_setting(name);
    CHECK(history.is_replayable() == is_replayable);
}

TEST_CASE_METHOD(history_fixture, "A transaction with results does not outlast a loss of commits")
{
    history.before_read(1);
    CHECK(history.may_continue_in(2));
    history.note_result();
    history.before_read(2);
    CHECK(history.may_continue_in(1));
    CHECK_FALSE(history.may_continue_in(2));
    complete(kind::commit, {}, true);
    CHECK(history.may_continue_in(2));
}

TEST_CASE_METHOD(part_fixture, "A read of unknown tables conflicts with any later DDL")
{
    alter("earlier");
    part.note_opaque_read(altered.version());
    CHECK(part.has_reads());
    CHECK_FALSE(part.may_be_outdated(altered));
    alter("s.t");
    part.note_opaque_read(altered.version());
    CHECK(part.may_be_outdated(altered));
    CHECK(altered_among({"other", "t"}) == "s.t");
    CHECK(part.find_altered(std::nullopt, altered, own) == "s.t");
    CHECK_FALSE(altered_among({"earlier", "other", "r.t"}));
    SECTION("but not after a lock on that table")
    {
        part.note_locked(names{"other"});
        CHECK(altered_among({"t"}) == "s.t");
        part.note_locked(names{"t"});
        CHECK_FALSE(altered_among({"t"}));
    }
    SECTION("but not with its own")
    {
        own.add(altered, "t");
        CHECK_FALSE(altered_among({"t"}));
    }
    SECTION("but not in the next transaction")
    {
        part.clear();
        CHECK_FALSE(altered_among({"t"}));
    }
}

TEST_CASE_METHOD(part_fixture, "ROLLBACK TO releases only the locks taken after a savepoint")
{
    const auto opaque = GENERATE(false, true);
    if (opaque)
        part.note_opaque_read(altered.version());
    else
        part.note_read(names{"early", "late"}, altered.version());
    part.note_locked(names{"early"});
    part.note_locked(names{"early", "late"}, true);
    alter("early");
    alter("late");
    CHECK_FALSE(altered_among({"early", "late"}));
    part.note_rollback_to_savepoint();
    CHECK(altered_among({"early", "late"}) == "late");
}

TEST_CASE_METHOD(part_fixture, "A table that was read through a parent is found by its tree")
{
    part.note_member("s.child", names{"s.parent", "s.root"});
    part.note_member("s.stranger", names{"s.other"});
    names tables{"s.root"};
    part.add_members(names{"s.root"}, tables);
    CHECK(tables == names{"s.root", "s.child"});
}

}  // namespace pgtorii::core::read_history_test
