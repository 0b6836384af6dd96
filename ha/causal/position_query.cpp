#include "ha/causal/position_query.hpp"

#include "ha/view/number_text.hpp"

#include <fmt/format.h>

#include <string>
#include <string_view>

namespace pgtorii::ha {
namespace {

struct position_questions {
    std::string_view of_primary;
    std::string_view of_standby;
};

// Position, timeline, and of the primary what page_start_of needs. The insert position, not the
// flushed one: with synchronous_commit = off a commit is visible before it is flushed. A standby
// follows the timeline that its walreceiver gets; without one (an archive) the last restartpoint's,
// which may lag behind and then only costs reads. One that is no standby any more has no replay
// position.
constexpr position_questions texts_since_10 = {
    "SELECT l, w.file_name, w.file_offset, pg_catalog.current_setting('wal_block_size')"
    " FROM pg_catalog.pg_current_wal_insert_lsn() l, pg_catalog.pg_walfile_name_offset(l) w",
    "SELECT pg_catalog.pg_last_wal_replay_lsn(),"
    " COALESCE((pg_catalog.pg_stat_get_wal_receiver()).received_tli,"
    " (pg_catalog.pg_control_checkpoint()).timeline_id)",
};
constexpr position_questions texts_before_10 = {
    "SELECT l, w.file_name, w.file_offset, pg_catalog.current_setting('wal_block_size')"
    " FROM pg_catalog.pg_current_xlog_insert_location() l, pg_catalog.pg_xlogfile_name_offset(l) w",
    "SELECT pg_catalog.pg_last_xlog_replay_location(), COALESCE((SELECT received_tli"
    " FROM pg_catalog.pg_stat_wal_receiver), (SELECT timeline_id"
    " FROM pg_catalog.pg_control_checkpoint()))",
};

// The snapshot is taken before the LSN is read, so all its commits precede that LSN. The number of
// ended transaction IDs grows whenever a commit becomes visible, which can be long after its WAL
// record. A standby's snapshot lists no running transactions, and only its xmin says anything.
constexpr position_questions snapshot_columns = {
    "pg_catalog.txid_snapshot_xmax(s), pg_catalog.txid_snapshot_xmax(s)"
    " - (SELECT pg_catalog.count(*) FROM pg_catalog.txid_snapshot_xip(s))",
    "pg_catalog.txid_snapshot_xmin(s)",
};
// After a crash, the IDs of lost asynchronous commits are used again. A crash resets the
// statistics, also if the postmaster survives it. Before PostgreSQL 15 they are slow to read.
constexpr std::string_view crash_marker_column =
    ", COALESCE(pg_catalog.date_part('epoch', pg_catalog.pg_stat_get_bgwriter_stat_reset_time())"
    " * 1000000, 0)::pg_catalog.int8";

std::string_view position_statement_name(bool of_primary, bool with_snapshot)
{
    if (with_snapshot) return of_primary ? "pgtorii_insert_snapshot" : "pgtorii_replay_snapshot";
    return of_primary ? "pgtorii_insert_lsn" : "pgtorii_replay_lsn";
}

/// An insert position right behind the header of a page, where nothing has been written yet, stands
/// for the end of the last record, at the start of that page: there replay stops. Without this a
/// floor behind the header would be reached only when the primary writes again.
/// Source: PostgreSQL, access/xlog_internal.h (the first page of a segment has the long header).
std::uint64_t page_start_of(std::uint64_t lsn, std::uint32_t segment_offset, std::uint32_t page)
{
    constexpr std::uint32_t short_header = 24;
    constexpr std::uint32_t long_header = 40;
    if (segment_offset == long_header) return lsn - long_header;
    if (page > long_header && segment_offset > page && segment_offset % page == short_header) {
        return lsn - short_header;
    }
    return lsn;
}

std::optional<wal_position> position_of_primary(const sql_row& row)
{
    const auto lsn = lsn_from(row[0].text);
    const auto timeline = timeline_from(row[1].text);
    const auto offset = number_from<std::uint32_t>(row[2].text, 10);
    const auto page = number_from<std::uint32_t>(row[3].text, 10);
    if (!lsn || !timeline || *timeline == 0 || !offset || !page || *offset > *lsn) return {};
    return wal_position{.lsn = page_start_of(*lsn, *offset, *page),
                        .timeline = *timeline,
                        .xid = number_from<std::uint64_t>(row[4].text, 10).value_or(0)};
}

std::optional<wal_position> position_of_standby(const sql_row& row)
{
    const auto lsn = lsn_from(row[0].text);
    const auto timeline = number_from<std::uint32_t>(row[1].text, 10);
    if (!lsn || !timeline || *timeline == 0) return {};
    return wal_position{.lsn = *lsn,
                        .timeline = *timeline,
                        .xid = number_from<std::uint64_t>(row[3].text, 10).value_or(0),
                        .server = number_from<std::uint64_t>(row[2].text, 16).value_or(0)};
}

}  // namespace

void position_query::send(sql_client& client, bool of_primary, bool with_snapshot)
{
    const bool with_marker = of_primary && with_snapshot && !crash_marker_;
    const auto sql = [&] {
        const auto& texts = client.login().is_older_than_10() ? texts_before_10 : texts_since_10;
        const auto plain =
            of_primary ? std::string{texts.of_primary}
                       : fmt::format("{}, {} WHERE pg_catalog.pg_is_in_recovery()",
                                     texts.of_standby, may_identify_ ? server_identity_sql : "'0'");
        if (!with_snapshot) return plain;
        return fmt::format("SELECT p.*, {}{} FROM ({}) p, pg_catalog.txid_current_snapshot() s",
                           of_primary ? snapshot_columns.of_primary : snapshot_columns.of_standby,
                           with_marker ? crash_marker_column : "", plain);
    };
    if (const auto& error = client.error()) {
        // The user may lack the privilege for the start time.
        if (!of_primary && !is_identified_ && !may_prepare_ && error->sqlstate.starts_with("42"))
            may_identify_ = false;
        // A pooler in front of the server may not keep prepared statements.
        may_prepare_ = false;
    }
    asks_primary_ = of_primary;
    if (!may_prepare_ || with_marker) return client.query(sql());
    const auto name = position_statement_name(of_primary, with_snapshot);
    const auto text = client.is_prepared(name) ? std::string{} : sql();
    client.execute({{.text = text, .name = name}});
}

std::optional<wal_position> position_query::read(const sql_reply& reply)
{
    const auto& row = reply.last_row();
    auto position = asks_primary_ ? position_of_primary(row) : position_of_standby(row);
    is_identified_ = is_identified_ || (position && position->server != 0);
    if (!crash_marker_) crash_marker_ = number_from<std::uint64_t>(row[6].text, 10);
    const auto ended_count = number_from<std::uint64_t>(row[5].text, 10);
    if (position && ended_count && crash_marker_) {
        constexpr std::uint64_t spread = 0x9e37'79b9'7f4a'7c15U;
        position->snapshot = (*crash_marker_ * spread + position->timeline) * spread + *ended_count;
    }
    return position;
}

}  // namespace pgtorii::ha
