#include "ha/orders/fork_check_io.hpp"

#include "core/runtime/log/log.hpp"
#include "ha/orders/archive_guard_io.hpp"
#include "ha/view/number_text.hpp"

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;
using runtime::awaitable;

/// Finds a standby's timeline, also from the names of its WAL segments. The control file lags
/// behind, and a standby also has the history files of timelines that it cannot follow. It has
/// segments only of those that it has reached.
constexpr const char* standby_timeline_query =
    "SELECT GREATEST(timeline_id, min_recovery_end_timeline, (SELECT ('x' || max(left(name, 8) "
    "COLLATE \"C\"))::bit(32)::int"
    " FROM pg_ls_dir('pg_wal') name WHERE name ~ '^[0-9A-F]{24}$')) FROM pg_control_checkpoint(), "
    "pg_control_recovery()";

awaitable<std::uint32_t> timeline_of_standby(sql_action& standby)
{
    co_return number_from<std::uint32_t>(co_await standby.ask(standby_timeline_query), 10)
        .value_or(1);
}

/// Returns the last LSN in the history of `timeline` where one of the timelines `first` to `last`
/// ends; empty if there is none.
awaitable<std::string> switch_point(sql_action& server, std::uint32_t timeline, std::uint32_t first,
                                    std::uint32_t last)
{
    return server.ask(fmt::format(
        "SELECT m[2] FROM regexp_matches(encode(pg_read_binary_file('pg_wal/{:08X}.history', 0, "
        "1000000, true), 'escape'),"
        " '^([0-9]+)[[:blank:]]+([0-9A-F/]+)', 'gn') m WHERE m[1]::bigint BETWEEN {} AND {} ORDER "
        "BY m[1]::bigint DESC LIMIT 1",
        timeline, first, last));
}

/// Whether the standby has diverged. Received WAL past the fork may be an incomplete record, which
/// is never replayed. So only the replay LSN proves a divergence.
awaitable<bool> is_past_fork(sql_action& standby, std::string fork, const failover_order& order)
{
    const auto has_passed = "pg_last_wal_replay_lsn() > " + quote_literal(fork);
    const auto is_known = fmt::format(
        "{} OR pg_last_wal_receive_lsn() <= {} OR EXISTS (SELECT FROM pg_stat_activity WHERE "
        "backend_type = 'startup' AND wait_event = 'RecoveryRetrieveRetryInterval')",
        has_passed, quote_literal(fork));
    for (int i = 0; i < 8; ++i) {
        if (co_await standby.wait_for(is_known, 500ms))
            co_return co_await standby.ask("SELECT " + has_passed) == "t";
        if (order.ends_conflicts) co_await end_recovery_conflict(standby, order.node);
    }
    standby.fail("it may have WAL past the fork, and stays sealed until it has replayed its WAL");
    co_return false;
}

}  // namespace

std::string has_reached_timeline(std::uint32_t timeline)
{
    return fmt::format("({}) >= {}", standby_timeline_query, timeline);
}

awaitable<bool> check_fork(sql_action& standby, conninfo_edit& edit, sql_action& primary,
                           std::uint32_t timeline, const failover_order& order)
{
    const auto own = co_await timeline_of_standby(standby);
    // Compare where the timelines began, because two servers that are promoted independently choose
    // the same timeline number.
    const auto own_start = co_await switch_point(standby, own, 1, own - 1);
    const auto shared_start = co_await switch_point(primary, timeline, 1, own - 1);
    const auto fork = co_await switch_point(primary, timeline, own, own);
    if (primary.has_failed()) standby.fail(primary.result().cause);
    bool has_diverged = !own_start.empty() && !shared_start.empty() && own_start != shared_start;
    if (standby.has_failed() || (own == timeline && !has_diverged)) co_return false;

    if (!fork.empty() && order.what == failover_order::kind::follow) {
        const auto segment =
            co_await primary.ask("SELECT substr(pg_walfile_name(" + quote_literal(fork) + "), 9)");
        if (!segment.empty())
            co_await add_archive_guard(standby, fmt::format("{:08X}{}", own, segment));
    }
    if (order.seal.empty()) co_await edit.seal(fmt::format("timeline{}", timeline));
    if (standby.has_failed()) co_return false;
    has_diverged = has_diverged || fork.empty();
    if (!has_diverged && co_await is_past_fork(standby, fork, order)) {
        // The standby may have reached a later timeline before its streaming was stopped, or
        // through the archive.
        if (co_await timeline_of_standby(standby) > own)
            co_return co_await check_fork(standby, edit, primary, timeline, order);
        has_diverged = !standby.has_failed();
    }
    if (has_diverged)
        standby.fail(fmt::format("its WAL has diverged from that of node {}, so it stays sealed",
                                 order.other));
    co_return has_diverged;
}

// Finds the blocker in pg_locks and by wait event, because pg_blocking_pids() does not know the
// startup process.
awaitable<void> end_recovery_conflict(sql_action& standby, int node)
{
    const auto pid = co_await standby.ask(
        "SELECT pid, pg_terminate_backend(pid) FROM (SELECT a.pid FROM pg_stat_activity a, "
        "pg_stat_activity s"
        " WHERE s.backend_type = 'startup' AND a.backend_type = 'client backend' AND a.pid <> "
        "pg_backend_pid() AND"
        " CASE WHEN s.wait_event_type = 'Lock' THEN a.pid IN (SELECT h.pid FROM pg_locks h JOIN "
        "pg_locks w USING (database, relation) WHERE h.granted AND NOT w.granted AND w.pid = s.pid)"
        " ELSE s.wait_event ~ '^(RecoveryConflict|Buffer(Pin|Cleanup))' AND a.backend_xmin IS NOT "
        "NULL END"
        " ORDER BY age(a.backend_xmin) DESC, a.xact_start LIMIT 1) oldest");
    if (pid.empty()) co_return;
    runtime::log::write(
        config::message_level::warning, {},
        {.message =
             fmt::format("terminated process {} on node {}, which blocked WAL replay", pid, node),
         .detail = "Commits on the new primary wait for this standby."});
}

}  // namespace pgtorii::ha
