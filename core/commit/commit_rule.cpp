#include "core/commit/commit_rule.hpp"

#include "protocol/byte_reader.hpp"
#include "protocol/message.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <charconv>

namespace pgtorii::core {

namespace {

/// Removes a number, and the one character after it, from the front of `text`.
bool take_number(std::string_view& text, std::uint64_t& number, int base)
{
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number, base);
    text.remove_prefix(std::min(static_cast<std::size_t>(end - text.data()) + 1, text.size()));
    return error == std::errc{};
}

/// Removes a column from the front of `row`. NULL is empty.
std::optional<std::string_view> take_column(std::span<const std::byte>& row)
{
    if (row.size() < sizeof(std::uint32_t)) return std::nullopt;
    const auto length = protocol::read_uint32(row.data());
    row = row.subspan(sizeof(std::uint32_t));
    if (length == UINT32_MAX) return std::string_view{};
    if (length > row.size()) return std::nullopt;
    const auto value = protocol::as_text(row.first(length));
    row = row.subspan(length);
    return value;
}

/// Returns true if no other primary, or restart of one, can have assigned transaction IDs between
/// `before` and `now`, two periods of a primary's uptime.
bool follows_directly(const primary_run& before, const primary_run& now)
{
    if (now.number != before.number + 1) return false;
    if (now.recovery_end == 0) {
        return now.timeline == before.timeline && now.statistics_reset.count() != 0 &&
               now.statistics_reset == before.statistics_reset;
    }
    if (now.timeline == before.timeline) return true;
    // A later commit may be from a restart of the old primary that pgtorii has not seen.
    constexpr std::chrono::seconds shutdown_time{1};
    return now.timeline == before.timeline + 1 && (now.has_streamed || now.node == before.node) &&
           now.last_replayed_commit <= before.seen_at + shutdown_time;
}

}  // namespace

std::optional<commit_mark> commit_mark::read(std::span<const std::byte> row)
{
    row = row.subspan(std::min(row.size(), sizeof(std::uint16_t)));
    auto xid = take_column(row);
    auto lsn = take_column(row);
    if (!xid || !lsn || !row.empty()) return std::nullopt;
    commit_mark mark;
    if (xid->empty() && lsn->empty()) return mark;
    std::uint64_t high = 0;
    if (!take_number(*xid, mark.xid, 10) || !take_number(*lsn, high, 16) ||
        !take_number(*lsn, mark.lsn, 16) || mark.xid == 0)
        return std::nullopt;
    mark.lsn |= high << 32U;
    return mark;
}

const std::string& primary_run::sql()
{
    // All fields are hexadecimal, and independent of the session's settings.
    const auto time_of = [](std::string_view function) {
        return fmt::format(
            "COALESCE(pg_catalog.encode(pg_catalog.timestamptz_send(pg_catalog.{}()), 'hex'), '0')",
            function);
    };
    static const auto text = fmt::format(
        "SELECT pg_catalog.concat_ws(' ', pg_catalog.to_hex(system_identifier), "
        "pg_catalog.left(pg_catalog.pg_walfile_name(pg_catalog.pg_current_wal_insert_lsn()), 8), "
        "{}, COALESCE(pg_catalog.pg_last_wal_replay_lsn(), '0/0'), {}, {}, {}, "
        "(pg_catalog.pg_last_wal_receive_lsn() IS NOT NULL)::pg_catalog.int4, "
        "(SELECT pg_catalog.bool_and(pg_catalog.has_function_privilege('public', oid, 'EXECUTE')) "
        "FROM pg_catalog.pg_proc WHERE proname OPERATOR(pg_catalog.=) "
        "ANY ('{{txid_current_if_assigned,pg_logical_emit_message}}') "
        "AND pronamespace OPERATOR(pg_catalog.=) '11')::pg_catalog.int4) "
        "FROM pg_catalog.pg_control_system()",
        time_of("pg_postmaster_start_time"), time_of("pg_stat_get_bgwriter_stat_reset_time"),
        time_of("pg_last_xact_replay_timestamp"), time_of("clock_timestamp"));
    return text;
}

std::optional<primary_run> primary_run::read(std::string_view value)
{
    std::array<std::uint64_t, 10> fields{};
    for (auto& each : fields) {
        if (!take_number(value, each, 16)) return std::nullopt;
    }
    const auto [system, timeline, started, high, low, reset, replayed, now, streamed, allows] =
        fields;
    constexpr std::uint64_t time_max = std::uint64_t{1} << 62U;  // so that sums cannot overflow
    if (!value.empty() || std::max({started, reset, replayed, now}) > time_max) return std::nullopt;
    return primary_run{.system = system,
                       .timeline = timeline,
                       .started = time{started},
                       .recovery_end = high << 32U | low,
                       .statistics_reset = time{reset},
                       .last_replayed_commit = time{replayed},
                       .seen_at = time{now},
                       .has_streamed = streamed == 1,
                       .allows_marks = allows == 1};
}

std::string xid_report::sql(std::uint64_t xid)
{
    // txid_status() fails for an ID that is not assigned yet. txid_current() takes the next one.
    return fmt::format(
        "SELECT pg_catalog.concat(EXISTS (SELECT FROM pg_catalog.pg_foreign_table), "
        "EXISTS (SELECT FROM pg_catalog.pg_class WHERE relpersistence OPERATOR(pg_catalog.=) 'u'), "
        "pg_catalog.current_setting('synchronous_commit') OPERATOR(pg_catalog.=) 'remote_apply', "
        "CASE WHEN pg_catalog.txid_current() OPERATOR(pg_catalog.>) {0} "
        "THEN pg_catalog.txid_status({0}) ELSE 'unassigned' END)",
        xid);
}

xid_report xid_report::read(std::string_view value)
{
    constexpr std::size_t flag_count = 3;
    if (value.size() < flag_count) return {};
    xid_report report{.has_foreign_tables = value[0] != 'f',
                      .has_unlogged_tables = value[1] != 'f',
                      .waits_for_apply = value[2] == 't'};
    value.remove_prefix(flag_count);
    if (value == "unassigned") report.what = status::unassigned;
    if (value == "in progress") report.what = status::in_progress;
    if (value == "aborted") report.what = status::aborted;
    if (value == "committed") report.what = status::committed;
    return report;
}

commit_finding judge_commit(const commit_mark& mark, const side_effects& effects,
                            const primary_run& before, const primary_run& now,
                            const xid_report& report)
{
    using status = xid_report::status;
    const bool is_same = now.is_same(before);
    const bool is_successor = now.timeline > before.timeline ||
                              (now.timeline == before.timeline && now.node == before.node);
    if (!is_same && (now.system != before.system || !is_successor))
        return {.reason = "The primary does not continue the history of the lost server."};

    const bool has_recovered = !is_same && now.recovery_end != 0;
    if ((has_recovered && mark.lsn > now.recovery_end) || report.what == status::unassigned ||
        report.what == status::aborted) {
        if (effects.foreign_tables && report.has_foreign_tables)
            return {.reason = "The transaction may have committed changes to foreign tables."};
        return {.outcome = commit_outcome::rolled_back};
    }
    if (!is_same && !follows_directly(before, now))
        return {.reason = "The primary may have changed or restarted more than once."};
    if (report.what == status::in_progress)
        return {commit_outcome::in_progress, "The transaction was still in progress."};
    if (report.what != status::committed)
        return {.reason = "The primary does not know the status of the transaction."};
    if (has_recovered && effects.unlogged_tables && report.has_unlogged_tables)
        return {.reason = "The transaction may have written to unlogged tables, which were reset."};
    return {.outcome = commit_outcome::committed};
}

}  // namespace pgtorii::core
