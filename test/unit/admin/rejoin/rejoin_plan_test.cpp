#include "admin/rejoin/rejoin_plan.hpp"

#include <catch2/catch.hpp>

namespace pgtorii::admin::rejoin {
namespace {

constexpr std::uint64_t segment = 16 << 20;
constexpr std::uint64_t fork_lsn = 3 * segment + 800;

/// A former primary that was shut down exactly at the fork.
struct after_failover {
    local_facts local{.control = {.system_identifier = 7,
                                  .timeline_id = 1,
                                  .position = fork_lsn,
                                  .wal_logs_hint_bits = true},
                      .history = {{1}},
                      .segments = {{1, 3 * segment}},
                      .boot_id = "boot"};
    primary_facts primary{.system_identifier = 7,
                          .history = {{1, fork_lsn}, {2}},
                          .position = 4 * segment + 8,
                          .segments = {{2, 3 * segment}, {2, 4 * segment}}};

    action chosen_action(permissions permitted = {}) const
    {
        return decide(local, primary, permitted).what;
    }
    bool forbids_start() const { return decide(local, primary, {}).forbids_start; }
    bool needs_base_backup() const
    {
        return chosen_action() == action::refuse &&
               chosen_action({true, false}) == action::base_backup;
    }
    void make_current_standby()
    {
        local.is_standby = true;
        local.control.state = server_state::in_recovery;
        local.control.timeline_id = 2;
        local.history = primary.history;
    }
};

}  // namespace

TEST_CASE_METHOD(after_failover, "rejoin rewinds only data that depends on WAL past the fork")
{
    CHECK(chosen_action({true, true}) == action::follow);
    CHECK(forbids_start());
    local.control.state = server_state::crashed;
    CHECK(chosen_action() == action::follow);
    local.has_wal_past_fork = true;
    CHECK(chosen_action({true, true}) == action::rewind);
    local.control.state = server_state::in_recovery;
    local.is_standby = true;
    local.sender = upstream::primary;
    CHECK(chosen_action() == action::follow);
    CHECK_FALSE(forbids_start());
    local.control.position += 8;
    CHECK(chosen_action() == action::rewind);
    CHECK(forbids_start());
}

TEST_CASE_METHOD(after_failover, "rejoin leaves a working standby alone, also a cascading one")
{
    local.is_standby = true;
    local.sender = upstream::other;
    CHECK(chosen_action() == action::follow);
    make_current_standby();
    CHECK(chosen_action() == action::nothing);
    local.sender = upstream::none;
    CHECK(chosen_action() == action::follow);
    local.sender = upstream::primary;
    CHECK(chosen_action() == action::nothing);
    primary.segments.erase({2, 3 * segment});
    CHECK(needs_base_backup());
    CHECK_FALSE(forbids_start());
    SECTION("the WAL is in its pg_wal")
    {
        local.segments.insert({2, 4 * segment});
    }
    SECTION("the WAL may be in the archive")
    {
        local.has_archive = true;
    }
    CHECK(chosen_action() == action::nothing);
}

TEST_CASE_METHOD(after_failover, "rejoin needs a base backup if pg_rewind cannot work")
{
    local.control.position += 8;
    SECTION("no hint bits in the WAL")
    {
        local.control.wal_logs_hint_bits = false;
    }
    SECTION("no full pages")
    {
        primary.writes_full_pages = false;
    }
    SECTION("a gap in the primary's WAL")
    {
        primary.segments.erase({2, 3 * segment});
    }
    SECTION("never consistent")
    {
        local.control.is_backup = true;
    }
    SECTION("its own WAL is incomplete")
    {
        local.has_required_wal = false;
    }
    SECTION("pg_rewind has already failed")
    {
        local.rewind_has_failed = true;
    }
    CHECK(needs_base_backup());
    CHECK(forbids_start());
}

TEST_CASE_METHOD(after_failover, "Only a rewound server may be ahead of the primary's flush LSN")
{
    make_current_standby();
    local.sender = upstream::primary;
    local.control.position = primary.insert_position = primary.position + 64;
    CHECK(chosen_action() == action::refuse);
    local.control.is_backup = true;
    CHECK(chosen_action() == action::nothing);
    local.control.position += 8;
    CHECK(chosen_action() == action::refuse);
}

TEST_CASE_METHOD(after_failover, "rejoin protects a server that may have the latest data")
{
    auto on_request = action::base_backup;
    make_current_standby();
    local.control.position += 16;
    SECTION("the primary's own directory")
    {
        local.is_standby = false;
    }
    SECTION("ahead of a restored primary")
    {
        local.control.position = primary.position + 8;
    }
    SECTION("the same timeline ID from another fork")
    {
        local.history[0].end += 8;
    }
    SECTION("the same history with other WAL")
    {
        local.differs_before_fork = true;
    }
    SECTION("no common timeline")
    {
        local.history = {{2}};
    }
    SECTION("a newer timeline")
    {
        local.history.back().id = local.control.timeline_id = 3;
        on_request = action::rewind;
    }
    SECTION("another cluster")
    {
        local.control.system_identifier = 8;
        on_request = action::refuse;
    }
    CHECK(chosen_action({true, false}) == action::refuse);
    CHECK_FALSE(forbids_start());
    CHECK(chosen_action({true, true}) == on_request);
}

TEST_CASE_METHOD(after_failover, "rejoin repeats pg_rewind only if its earlier writes are valid")
{
    local.interrupted_run = journal{.source = primary.identity(), .boot_id = "boot"};
    CHECK(chosen_action() == action::finish);
    local.interrupted_run->condition = data_condition::rewinding;
    CHECK(chosen_action() == action::rewind);
    SECTION("a power failure")
    {
        local.boot_id = "other";
    }
    SECTION("no boot ID")
    {
        local.boot_id = local.interrupted_run->boot_id = "";
    }
    SECTION("an interrupted base backup")
    {
        local.interrupted_run->condition = data_condition::unusable;
    }
    SECTION("another failover")
    {
        primary.history = {{1, fork_lsn}, {2, 4 * segment}, {3}};
        primary.segments.insert({3, 4 * segment});
    }
    CHECK(needs_base_backup());
    CHECK(forbids_start());
}

}  // namespace pgtorii::admin::rejoin
