#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace pgtorii::ha {

/// The part of cluster_record that every version of pgtorii_ha and of the watchdog's messages has.
struct basic_record {
    std::uint64_t epoch = 0;  ///< Incremented whenever a new primary is chosen.
    int primary = -1;         ///< The last known primary.
    int candidate = -1;       ///< The server whose promotion is ordered but not yet confirmed.
    friend bool operator==(const basic_record&, const basic_record&) = default;
};

/// Version 1 of the file "pgtorii_ha" in work_dir. Each line has a name and a number. The first
/// line is the format version, and the last is a checksum.
struct failover_file {
    static constexpr std::string_view name = "pgtorii_ha";
    static constexpr int version = 1;
};

std::string text_of(const basic_record& stored);
/// Returns nullopt if the text is corrupt or has a later version.
std::optional<basic_record> read_basic_record(std::string_view text);

}  // namespace pgtorii::ha
