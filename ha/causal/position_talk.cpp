#include "ha/causal/position_talk.hpp"

#include "ha/view/error.hpp"
#include "ha/view/number_text.hpp"

#include <array>
#include <string_view>
#include <utility>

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
    " (pg_catalog.pg_control_checkpoint()).timeline_id) WHERE pg_catalog.pg_is_in_recovery()",
};
constexpr position_questions texts_before_10 = {
    "SELECT l, w.file_name, w.file_offset, pg_catalog.current_setting('wal_block_size')"
    " FROM pg_catalog.pg_current_xlog_insert_location() l, pg_catalog.pg_xlogfile_name_offset(l) w",
    "SELECT pg_catalog.pg_last_xlog_replay_location(), COALESCE((SELECT received_tli"
    " FROM pg_catalog.pg_stat_wal_receiver), (SELECT timeline_id"
    " FROM pg_catalog.pg_control_checkpoint())) WHERE pg_catalog.pg_is_in_recovery()",
};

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

std::optional<wal_position> position_of_primary(std::span<const reply_column> row)
{
    const auto lsn = lsn_from(row[0].text);
    const auto timeline = timeline_from(row[1].text);
    const auto offset = number_from<std::uint32_t>(row[2].text, 10);
    const auto page = number_from<std::uint32_t>(row[3].text, 10);
    if (!lsn || !timeline || *timeline == 0 || !offset || !page || *offset > *lsn) return {};
    return wal_position{.lsn = page_start_of(*lsn, *offset, *page), .timeline = *timeline};
}

std::optional<wal_position> position_of_standby(std::span<const reply_column> row)
{
    const auto lsn = lsn_from(row[0].text);
    const auto timeline = number_from<std::uint32_t>(row[1].text, 10);
    if (!lsn || !timeline || *timeline == 0) return {};
    return wal_position{.lsn = *lsn, .timeline = *timeline};
}

}  // namespace

void position_talk::ask(bool of_primary)
{
    const auto& texts = is_older_than_10() ? texts_before_10 : texts_since_10;
    const auto sql = of_primary ? texts.of_primary : texts.of_standby;
    // A pooler in front of the server may not keep prepared statements.
    may_prepare_ = may_prepare_ && refusal().empty();
    auto& out = begin_question();
    if (may_prepare_) {
        const auto* const name = of_primary ? "pgtorii_insert_lsn" : "pgtorii_replay_lsn";
        if (!std::exchange(of_primary ? has_insert_query_ : has_replay_query_, true))
            out.parse(name, sql);
        out.bind({}, name).execute({}).sync();
    } else {
        out.query(sql);
    }
    asks_primary_ = of_primary;
    position_.reset();
}

error_code position_talk::on_row(std::span<const std::byte> body)
{
    std::array<reply_column, 4> row;
    if (const auto failure = read_columns(body, row)) return failure;
    position_ = asks_primary_ ? position_of_primary(row) : position_of_standby(row);
    return {};
}

}  // namespace pgtorii::ha
