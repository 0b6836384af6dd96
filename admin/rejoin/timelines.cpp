#include "admin/rejoin/timelines.hpp"

#include "admin/rejoin/rejoin_failure.hpp"
#include "config/text/text.hpp"
#include "ha/client/reply_frames.hpp"
#include "ha/view/number_text.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::admin::rejoin {

timeline_history parse_history(std::string_view text, std::uint32_t id)
{
    timeline_history history;
    for (const auto line : config::split_list(text, '\n')) {
        if (line.starts_with('#')) continue;
        auto fields = config::split_list(line, '\t');
        fields.resize(2);
        const auto parent = ha::number_from<std::uint32_t>(fields[0], 10);
        const auto end = ha::lsn_from(fields[1]);
        if (!parent || !end || *parent >= id || (!history.empty() && *parent <= history.back().id))
            throw failure{fmt::format("invalid history file of timeline {}", id)};
        history.push_back({*parent, *end});
    }
    history.push_back({id, no_end});
    return history;
}

std::string history_file_name(std::uint32_t id)
{
    return fmt::format("{:08X}.history", id);
}

std::optional<timeline> find_fork(const timeline_history& one, const timeline_history& other)
{
    std::optional<timeline> fork;
    for (std::size_t i = 0; i < std::min(one.size(), other.size()); ++i) {
        if (one[i].id != other[i].id) break;
        fork = timeline{one[i].id, std::min(one[i].end, other[i].end)};
        if (one[i].end != other[i].end) break;
    }
    return fork;
}

std::optional<wal_segment> parse_segment_name(std::string_view name, std::uint64_t segment_bytes)
{
    if (name.size() != 24) return std::nullopt;
    const auto id = ha::number_from<std::uint32_t>(name.substr(0, 8), 16);
    const auto high = ha::number_from<std::uint64_t>(name.substr(8, 8), 16);
    const auto low = ha::number_from<std::uint64_t>(name.substr(16), 16);
    if (!id || !high || !low) return std::nullopt;
    const wal_segment segment{*id, (*high << 32) + *low * segment_bytes};
    if (segment_name(segment, segment_bytes) != name) return std::nullopt;
    return segment;
}

std::string segment_name(wal_segment segment, std::uint64_t segment_bytes)
{
    return fmt::format("{:08X}{:08X}{:08X}", segment.timeline_id, segment.start >> 32,
                       (segment.start & 0xFFFF'FFFF) / segment_bytes);
}

wal_segment segment_at(const timeline_history& history, std::uint64_t lsn,
                       std::uint64_t segment_bytes)
{
    const auto found = std::find_if(history.begin(), history.end() - 1, [&](const timeline& each) {
        return each.end / segment_bytes > lsn / segment_bytes;
    });
    return {found->id, lsn - lsn % segment_bytes};
}

std::optional<wal_segment> first_missing_segment(const timeline_history& history,
                                                 const wal_segments& present, std::uint64_t from,
                                                 std::uint64_t to, std::uint64_t segment_bytes)
{
    if (from >= to) return std::nullopt;
    for (auto number = from / segment_bytes; number <= (to - 1) / segment_bytes; ++number) {
        const auto segment = segment_at(history, number * segment_bytes, segment_bytes);
        if (!present.contains(segment)) return segment;
    }
    return std::nullopt;
}

std::string format_lsn(std::uint64_t lsn)
{
    return fmt::format("{:X}/{:X}", lsn >> 32, lsn & 0xFFFF'FFFF);
}

}  // namespace pgtorii::admin::rejoin
