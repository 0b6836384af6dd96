#pragma once

#include <compare>
#include <cstdint>
#include <limits>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

/// Timeline histories and the names of WAL files. No I/O.
namespace pgtorii::admin::rejoin {

/// The end of a timeline that has no successor.
inline constexpr std::uint64_t no_end = std::numeric_limits<std::uint64_t>::max();

struct timeline {
    std::uint32_t id = 0;
    std::uint64_t end = no_end;
    friend bool operator==(const timeline&, const timeline&) = default;
};

/// The oldest timeline first, the current one last. Never empty.
using timeline_history = std::vector<timeline>;

/// Parses the history file of timeline `id`. Throws `failure`.
timeline_history parse_history(std::string_view text, std::uint32_t id);
std::string history_file_name(std::uint32_t id);

/// Returns the last timeline that both histories contain, ending where the first of them leaves it.
/// Returns nullopt if they begin with different timelines.
std::optional<timeline> find_fork(const timeline_history& one, const timeline_history& other);

struct wal_segment {
    std::uint32_t timeline_id = 0;
    std::uint64_t start = 0;  ///< The LSN of its first byte.
    friend auto operator<=>(const wal_segment&, const wal_segment&) = default;
};
using wal_segments = std::set<wal_segment>;

/// Returns nullopt if `name` is not the name of a WAL segment.
std::optional<wal_segment> parse_segment_name(std::string_view name, std::uint64_t segment_bytes);
std::string segment_name(wal_segment segment, std::uint64_t segment_bytes);

/// Returns the file from which recovery reads `lsn`. The first file of a timeline begins with a
/// copy of its parent's WAL.
wal_segment segment_at(const timeline_history& history, std::uint64_t lsn,
                       std::uint64_t segment_bytes);

/// Returns the first file for the WAL in [from, to) that is not in `present`.
std::optional<wal_segment> first_missing_segment(const timeline_history& history,
                                                 const wal_segments& present, std::uint64_t from,
                                                 std::uint64_t to, std::uint64_t segment_bytes);

/// Returns, for example, "0/3000148".
std::string format_lsn(std::uint64_t lsn);

}  // namespace pgtorii::admin::rejoin
