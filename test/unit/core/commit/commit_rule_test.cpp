#include "core/commit/commit_rule.hpp"

#include "core/commit/primary_runs.hpp"
#include "protocol/writer.hpp"

#include "test/unit/rounds.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <array>
#include <random>
#include <vector>

using namespace pgtorii::core;
using namespace std::chrono_literals;

namespace {

/// The WAL of a primary. An LSN is a number of records, and recovery reuses the transaction IDs
/// that no surviving record has.
struct wal_model {
    struct record {
        std::uint64_t xid = 0;
        bool is_commit = false;
        bool is_watched = false;
    };
    std::vector<record> records{{.xid = 1}};
    primary_run run{.system = 7, .timeline = 1, .statistics_reset = 1s, .node = 0};

    std::uint64_t next_xid() const { return std::ranges::max(records, {}, &record::xid).xid + 1; }
    void commit_others(std::size_t count)
    {
        for (; count > 0; --count) records.push_back({.xid = next_xid(), .is_commit = true});
    }
    void restart_or_fail_over(std::mt19937& random)
    {
        const auto how = random() % 3;
        run.has_streamed = how == 2;
        if (how == 0) {  // a clean restart
            run.started += 1s;
            run.recovery_end = 0;
            return;
        }
        for (auto lost = random() % 5; lost > 0 && records.size() > flushed; --lost)
            records.pop_back();
        run.recovery_end = records.size();
        run.statistics_reset += 1s;
        if (run.has_streamed) {
            ++run.timeline;
            ++run.node;
        }
        records.emplace_back();  // the end of recovery
        flushed = records.size();
    }
    xid_report::status status_of(std::uint64_t xid) const
    {
        if (xid >= next_xid()) return xid_report::status::unassigned;
        const auto commits = [xid](const record& each) {
            return each.xid == xid && each.is_commit;
        };
        return std::ranges::any_of(records, commits) ? xid_report::status::committed
                                                     : xid_report::status::aborted;
    }
    std::size_t flushed = 1;
};

std::optional<commit_mark> mark_of(std::optional<std::string_view> xid,
                                   std::optional<std::string_view> lsn, std::size_t cut = 0)
{
    pgtorii::protocol::message_buffer row;
    row.data_row(std::array{xid, lsn});
    return commit_mark::read(row.bytes().first(row.size() - cut).subspan(5));
}

}  // namespace

TEST_CASE("The commit rule is never wrong, and decides after one change of the primary")
{
    int misleading_status_count = 0;
    for (unsigned seed = 0; seed < pgtorii::test::rounds(20'000U); ++seed) {
        CAPTURE(seed);
        std::mt19937 random{seed};
        wal_model wal;
        primary_runs runs;
        wal.commit_others(random() % 3);
        wal.run.number = runs.number_of(wal.run);
        const auto before = wal.run;
        const commit_mark mark{.xid = wal.next_xid(), .lsn = wal.records.size() + 1};
        wal.records.push_back({.xid = mark.xid});
        wal.commit_others(random() % 2);
        if (random() % 4 != 0) wal.records.push_back({mark.xid, true, true});
        const auto change_count = random() % 4;
        for (auto left = change_count; left > 0; --left) {
            wal.restart_or_fail_over(random);
            wal.run.number = runs.number_of(wal.run);
            wal.commit_others(random() % 5);
        }

        const bool is_committed = std::ranges::any_of(wal.records, &wal_model::record::is_watched);
        const xid_report report{.what = wal.status_of(mark.xid)};
        misleading_status_count += report.what == xid_report::status::committed && !is_committed;
        const auto outcome = judge_commit(mark, {}, before, wal.run, report).outcome;
        if (outcome == commit_outcome::unknown && change_count > 1) continue;
        REQUIRE(outcome ==
                (is_committed ? commit_outcome::committed : commit_outcome::rolled_back));
    }
    CHECK(misleading_status_count > pgtorii::test::rounds(1000));
}

TEST_CASE("A commit is unknown if the new primary's history or the side effects are in doubt")
{
    const primary_run before{.system = 7, .timeline = 1, .seen_at = 10s, .node = 0, .number = 1};
    primary_run now{.system = 7,
                    .timeline = 2,
                    .recovery_end = 100,
                    .has_streamed = true,
                    .node = 1,
                    .number = 2};
    xid_report report{.what = xid_report::status::committed};
    side_effects effects;
    const auto outcome = [&] {
        return judge_commit({5, 100}, effects, before, now, report).outcome;
    };
    REQUIRE(outcome() == commit_outcome::committed);
    switch (GENERATE(range(0, 8))) {
    case 0: now.system = 8; break;
    case 1: now.timeline = 1; break;
    case 2: now.timeline = 3; break;
    case 3: now.has_streamed = false; break;
    case 4: now.last_replayed_commit = 12s; break;
    case 5: report.what = xid_report::status::unknown; break;
    case 6: effects.unlogged_tables = true; break;
    default: effects.foreign_tables = true; now.recovery_end = 99;
    }
    CHECK(outcome() == commit_outcome::unknown);
}

TEST_CASE("Malformed answers about a commit prove nothing")
{
    const auto mark = mark_of("4294967300", "1A/FF").value_or(commit_mark{});
    CHECK(mark.xid == 4'294'967'300);
    CHECK(mark.lsn == 0x1A'0000'00FF);
    CHECK(mark_of({}, {}).value_or(mark).xid == 0);
    CHECK_FALSE(mark_of("5", {}));
    CHECK_FALSE(mark_of({}, "0/1"));
    CHECK_FALSE(mark_of("5", "1"));
    for (std::size_t cut = 1; cut <= 14; ++cut) CHECK_FALSE(mark_of("5", "0/1", cut));

    CHECK(primary_run::read("7 00000002 a 1/2 b 0 c 1 1").value_or(primary_run{}).recovery_end ==
          0x1'0000'0002);
    for (const auto* const text :
         {"", "7 2 a 1/2 b 0 c 1", "7 2 a 1/2 b 0 c 1 1 1", "7 2 a 1/2 b 0 7fffffffffffffff 1 1"})
        CHECK_FALSE(primary_run::read(text));
    for (const auto* const text : {"", "fff", "committed", "fffcommitted "})
        CHECK(xid_report::read(text).what == xid_report::status::unknown);
}
