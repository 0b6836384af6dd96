#include "core/catalog/altered_tables.hpp"
#include "core/session/request/read_history.hpp"

#include <catch2/catch.hpp>

#include <string>
#include <vector>

using namespace pgtorii::core;

namespace {

void commit_change(altered_tables& record, const std::string& table)
{
    altered_tables::change made;
    made.add(record, table);
    made.finish(true);
}

}  // namespace

TEST_CASE("A table counts as altered while its change is open, and after a commit")
{
    const bool commits = GENERATE(true, false);
    altered_tables record;
    const auto before = record.version();
    altered_tables::change made;
    made.add(record, "s.t");
    CHECK(record.has_since("s.t", record.version()));
    made.finish(commits);
    CHECK(record.has_since("s.t", before) == commits);
    CHECK(record.has_any_since(before) == commits);
    CHECK_FALSE(record.has_since("s.t", record.version()));
}

TEST_CASE("A missing part of an altered table's name stands for any")
{
    const auto [altered, read, is_same] =
        GENERATE(table<std::string, std::string, bool>({{"s.t", "s.t", true},
                                                        {"t", "s.t", true},
                                                        {"s.t", "t", true},
                                                        {"s.", "s.t", true},
                                                        {"r.t", "s.t", false},
                                                        {"s.u", "s.t", false},
                                                        {"u", "s.t", false},
                                                        {"r.", "s.t", false}}));
    CAPTURE(altered, read);
    altered_tables record;
    const auto before = record.version();
    commit_change(record, altered);
    CHECK(record.has_since(read, before) == is_same);
    CHECK(may_be_same_table(altered, read) == is_same);
}

TEST_CASE("Only old, finished changes of tables are forgotten")
{
    altered_tables record;
    altered_tables::change open;
    open.add(record, "open");
    const auto count = altered_tables::name_count_max + 1;
    for (std::size_t i = 0; i < count; ++i) commit_change(record, "t" + std::to_string(i));
    CHECK(record.has_since("open", 1));
    CHECK(record.has_since("t" + std::to_string(count - 100), 1));
    CHECK_FALSE(record.has_since("t0", 1));
}

TEST_CASE("A transaction conflicts only with later changes of tables that it has not locked")
{
    using names = std::vector<std::string>;
    altered_tables record;
    altered_tables::change own;
    standby_part part;
    commit_change(record, "s.earlier");
    const names all{"s.earlier", "s.locked", "s.own", "s.later"};
    part.note_read(all, record.version());
    CHECK_FALSE(part.may_be_outdated(record));
    part.note_locked(names{"s.locked"});
    own.add(record, "own");
    for (const auto* const each : {"s.locked", "s.later", "s.unread"}) commit_change(record, each);
    part.note_read(all, record.version());

    CHECK(part.find_altered(names{"s.earlier", "s.locked", "s.own", "s.unread"}, record, own) ==
          std::nullopt);
    const auto found = part.find_altered(names{"later"}, record, own);
    REQUIRE(found);
    CHECK(*found == "s.later");
    part.clear();
    CHECK_FALSE(part.may_be_outdated(record));
}
