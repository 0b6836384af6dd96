#include "admin/rejoin/rejoin_plan.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace pgtorii::admin::rejoin {
namespace {

/// Returns why the server can't get the WAL from `from` on; empty if it can.
std::string wal_gap(const local_facts& local, const primary_facts& primary, std::uint64_t from)
{
    const auto bytes = local.control.segment_bytes;
    const auto missing =
        first_missing_segment(primary.history, primary.segments, from, primary.position, bytes);
    if (!missing || local.has_archive) return {};
    return fmt::format("the primary no longer has WAL segment {}", segment_name(*missing, bytes));
}

/// Returns why pg_rewind can't work; empty if it can.
std::string rewind_obstacle(const local_facts& local, const primary_facts& primary, timeline fork)
{
    if (local.rewind_has_failed) return "pg_rewind has failed";
    if (local.control.timeline_id == primary.history.back().id)
        return "pg_rewind cannot separate two timelines with the same ID";
    if (!local.control.wal_logs_hint_bits)
        return "pg_rewind requires data checksums or wal_log_hints";
    if (!primary.writes_full_pages) return "pg_rewind requires full_page_writes on the primary";
    if (local.control.is_backup || !local.has_required_wal)
        return "pg_rewind requires a server that has reached a consistent state";
    return wal_gap(local, primary, fork.end);
}

plan plan_rewind(const local_facts& local, const primary_facts& primary, timeline fork)
{
    auto reason =
        fmt::format("the WAL diverged at {} on timeline {}", format_lsn(fork.end), fork.id);
    const auto obstacle = rewind_obstacle(local, primary, fork);
    if (!obstacle.empty())
        return {action::base_backup, fmt::format("{}, and {}", reason, obstacle)};
    if (primary.read_error.empty()) return {action::rewind, std::move(reason)};
    return {action::base_backup,
            fmt::format("{}, and pg_rewind cannot read a file of the primary: {}", reason,
                        primary.read_error),
            "Make the file readable, or move it out of the primary's data directory; for a socket, "
            "change unix_socket_directories."};
}

/// Plans how to continue an interrupted run. pg_rewind can be repeated only if it reads the same
/// WAL, and so copies the same blocks again. It trusts all other blocks, so those that the first
/// run wrote must be complete and valid.
plan plan_resumption(const local_facts& local, const primary_facts& primary,
                     std::optional<timeline> fork)
{
    const auto& earlier_run = *local.interrupted_run;
    if (earlier_run.condition == data_condition::intact)
        return {action::finish, "an earlier run was interrupted"};
    if (earlier_run.condition == data_condition::unusable || !fork)
        return {action::base_backup, "the data directory is incomplete"};
    if (earlier_run.source != primary.identity())
        return {action::base_backup, "the primary has changed since pg_rewind was interrupted"};
    if (earlier_run.boot_id != local.boot_id || local.boot_id.empty())
        return {action::base_backup, "the host has restarted since pg_rewind was interrupted"};
    return plan_rewind(local, primary, *fork);
}

plan plan_follow(const local_facts& local, const primary_facts& primary, timeline fork)
{
    if (local.is_standby && local.sender == upstream::other && fork.end == no_end)
        return {action::nothing, "it is a standby on the primary's timeline"};
    auto from = local.control.position;
    for (const auto& each : local.segments) from = std::max(from, each.start);
    if (auto gap = wal_gap(local, primary, std::min(from, fork.end)); !gap.empty())
        return {action::base_backup, std::move(gap)};
    if (local.is_standby && local.sender == upstream::primary && !local.has_wal_past_fork)
        return {action::nothing, "it is a standby of the primary"};
    return {action::follow, "its data has not diverged"};
}

/// Returns why the primary is not known to be the successor of this server; empty if it is.
/// A pgtorii that has lost its state file, or its quorum, can name a former primary.
std::string why_primary_may_be_stale(const local_facts& local, const primary_facts& primary,
                                     std::optional<timeline> fork)
{
    const auto local_timeline = local.history.back().id;
    const auto current = primary.history.back().id;
    if (local_timeline > current)
        return fmt::format("its timeline {} is newer than the primary's {}", local_timeline,
                           current);
    if (!fork || local.differs_before_fork || (local_timeline == current && fork->end != no_end))
        return "it was promoted or restored independently of the primary";
    if (local_timeline < current) return {};
    if (!local.is_standby) return "it is not a standby, and is on the primary's own timeline";
    // pg_rewind makes the primary's insert LSN the minimum recovery point, flushed or not.
    const auto limit = local.control.is_backup ? primary.insert_position : primary.position;
    if (local.control.position > limit) return "it has more WAL than the primary";
    return {};
}

}  // namespace

std::string primary_facts::identity() const
{
    return fmt::format("{}@{}", history.back().id,
                       format_lsn(history.size() > 1 ? history[history.size() - 2].end : 0));
}

plan decide(const local_facts& local, const primary_facts& primary, permissions permitted)
{
    if (local.control.system_identifier != primary.system_identifier) {
        return {action::refuse,
                fmt::format("it belongs to another cluster: its system identifier is {}, and the "
                            "primary's is {}",
                            local.control.system_identifier, primary.system_identifier)};
    }
    const auto fork = find_fork(local.history, primary.history);
    const auto stale_primary_reason =
        local.interrupted_run ? "" : why_primary_may_be_stale(local, primary, fork);
    if (!stale_primary_reason.empty() && !permitted.discards_newer) {
        // Whichever data is to be kept, a server whose successor runs must not accept writes.
        return {.what = action::refuse,
                .reason = stale_primary_reason,
                .hint =
                    "This server may have the latest data. If it does not, use --discard-newer.",
                .forbids_start =
                    !local.is_standby && local.history.back().id < primary.history.back().id};
    }
    plan chosen;
    bool has_diverged = true;
    if (local.interrupted_run) {
        chosen = plan_resumption(local, primary, fork);
    } else if (!fork || local.differs_before_fork ||
               (!stale_primary_reason.empty() && fork->end == no_end)) {
        chosen = {action::base_backup, stale_primary_reason};
    } else {
        has_diverged = local.control.position > fork->end ||
                       (local.control.state == server_state::crashed && local.has_wal_past_fork);
        chosen =
            has_diverged ? plan_rewind(local, primary, *fork) : plan_follow(local, primary, *fork);
        chosen.common.assign(primary.history.begin(),
                             std::ranges::find(primary.history, fork->id, &timeline::id));
        chosen.common.push_back(*fork);
    }
    chosen.is_past_fork = has_diverged || local.has_wal_past_fork;
    chosen.forbids_start = has_diverged || !local.is_standby;
    if (chosen.what == action::base_backup && !permitted.allows_base_backup) {
        chosen.what = action::refuse;
        chosen.hint += chosen.hint.empty() ? "Use" : " Or use";
        chosen.hint += " --allow-basebackup to replace its data with a copy of the primary.";
    }
    return chosen;
}

}  // namespace pgtorii::admin::rejoin
